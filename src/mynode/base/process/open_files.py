"""The limits for open files and connections of this process."""

from __future__ import annotations

import resource
from typing import Final

from mynode.base.limits import MAX_CONNECTIONS, MAX_UNKNOWN_CONNECTIONS, MEMBER_CONNECTIONS, RESERVED_FILES

_PROTOCOLS: Final = 2
"""The protocols with lasting connections: gRPC and PostgreSQL's."""


def allow_many_files() -> None:
    """Raise the limit to what the system allows. On Linux, a program otherwise gets only 1,024 files."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != hard:
        try:
            resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        except ValueError, OSError:  # macOS reports no limit, but refuses large numbers.
            return


def connections_per_protocol() -> int:
    """The maximum number of clients per protocol, which leaves room for data files, other nodes and operators."""
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY:
        return MAX_CONNECTIONS
    free = soft - RESERVED_FILES - MEMBER_CONNECTIONS - MAX_UNKNOWN_CONNECTIONS
    return max(1, min(MAX_CONNECTIONS, free // _PROTOCOLS))
