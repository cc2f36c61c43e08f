"""Reading the files of MyNode's installation while a node runs."""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from mynode.base.errors import LoadError


def code_digest() -> str:
    """Identifies the interpreter, and MyNode's code as it is on the disk now."""
    digest = hashlib.sha256(sys.version.encode())
    for path in sorted(filter(Path.is_file, Path(__file__).parents[2].rglob("*.py"))):
        digest.update(path.read_bytes())
    return digest.hexdigest()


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
