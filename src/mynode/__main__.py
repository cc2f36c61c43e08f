"""`python -m mynode` is the command `mynode`."""

from mynode.tools.cli import main

main()
