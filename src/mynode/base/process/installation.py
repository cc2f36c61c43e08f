"""Reading the files of MyNode's installation while a node runs."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from mynode.base.errors import LoadError


@contextmanager
def loading(what: str) -> Iterator[None]:
    """For a block that reads optional data, such as a time zone. If it fails, one request fails with `LoadError`."""
    try:
        yield
    except (ImportError, OSError) as error:
        raise LoadError(
            f"the node cannot load its {what}: {error}",
            hint="Check the node's installation and its limit for open files.",
        ) from error
