"""What all tests share: the `--rewrite` option of the golden scripts, and Ctrl-C."""

from __future__ import annotations

import gc
import random
import signal
from collections.abc import Iterator

import pytest
import structlog
from hypothesis import HealthCheck, settings
from trio._core import _run as trio_run

from tests.support.examples import IS_SOAK

# The result of `make test` depends neither on the speed of the machine nor on luck.
settings.register_profile(
    "mynode", deadline=None, derandomize=not IS_SOAK, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("mynode")


def pytest_configure() -> None:
    """A shell starts what it runs in the background with SIGINT ignored; tests of Ctrl-C need it, in children too."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    gc.set_threshold(50_000)


def pytest_collection_finish() -> None:
    """Garbage collections need not visit modules and tests again and again."""
    gc.freeze()


@pytest.hookimpl(tryfirst=True)  # before xdist looks for groups
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Of several workers one runs all the clusters of real processes, one after another, and the others all else."""
    for item in items:
        if item.get_closest_marker("cluster"):
            item.add_marker(pytest.mark.xdist_group("cluster"))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="write what the golden scripts print now into their files")
    parser.addoption("--schedule", default="0", help="the seed of the order in which Trio runs tasks")


@pytest.fixture
def rewrite(request: pytest.FixtureRequest) -> bool:
    """Whether golden scripts shall be rewritten instead of compared."""
    return bool(request.config.getoption("--rewrite"))


@pytest.fixture(autouse=True)
def _own_logging() -> Iterator[None]:
    """No test inherits the log level that another one has chosen."""
    yield
    structlog.reset_defaults()


@pytest.fixture(autouse=True)
def _repeatable_schedule(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Trio shuffles the tasks that can run. With a seed, a failure in virtual time can be repeated."""
    seed = f"{request.config.getoption('--schedule')} {request.node.name}"
    monkeypatch.setattr(trio_run, "_ALLOW_DETERMINISTIC_SCHEDULING", True)
    trio_run._r.seed(seed)
    random.seed(seed)
