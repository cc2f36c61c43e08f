"""The pytest fixture `mynode_database`: an empty database for each test.

pytest loads this module in every test run where MyNode is installed. So that this costs nothing, the module imports
MyNode only when a test uses the fixture.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest


@pytest.fixture(scope="session")
def _mynode_nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[], str]]:
    from mynode.base.process.platforms import require_posix

    require_posix("the fixture mynode_database")
    from mynode.testing.database import fresh_nodes

    with fresh_nodes(tmp_path_factory.mktemp("mynode")) as replace:
        yield replace


@pytest.fixture
def mynode_database(_mynode_nodes: Callable[[], str]) -> str:
    """`HOST:PORT` of a new node, which has nothing of earlier tests, for `mynode.connect` and all other clients."""
    return _mynode_nodes()
