"""Which parts of MyNode can run on this operating system. The network clients need nothing from POSIX."""

from __future__ import annotations

import os
from importlib.util import find_spec

from mynode.base.errors import ConfigError


def require_posix(what: str) -> None:
    """Raise `ConfigError` on a system without `fork`, file locks and resource limits, such as Windows.

    Call this before importing the code of `what`, for example "a node".
    """
    if not (hasattr(os, "register_at_fork") and find_spec("fcntl") and find_spec("resource")):
        raise ConfigError(
            f"{what} cannot run on this operating system",
            hint="Use Linux, for example in a container or in WSL. The network clients and `mynode sql` work here.",
        )
