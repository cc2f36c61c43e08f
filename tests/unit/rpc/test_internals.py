"""What we use of grpclib and h2 without their promise is still there."""

from __future__ import annotations

import inspect
import re

import pytest

from mynode.server.rpc.internals import PRIVATE


@pytest.mark.parametrize(("owner", "name"), [(owner, name) for owner, names in PRIVATE.items() for name in names])
def test_it_still_has_the_attribute(owner: object, name: str) -> None:
    assert re.search(rf"\b{name}\b", inspect.getsource(owner)), "find another way, in mynode.server.rpc.internals"
