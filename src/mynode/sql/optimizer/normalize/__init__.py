"""The first stage of the optimizer: rules that improve any plan, and so need no estimates. `rules` lists them."""
