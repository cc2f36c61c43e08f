"""What all tests share: the options `--rewrite`, `--schedule`, `--workers` and `--no-skips`, and Ctrl-C."""

from __future__ import annotations

import gc
import os
import random
import signal
from collections.abc import Iterator
from contextlib import nullcontext
from unittest.mock import patch

import pytest
import structlog
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from mynode.base import caches
from mynode.base.limits import DERIVED_BYTES
from mynode.base.pausing import counted_turns
from mynode.tools.verification.simulation.in_process import InProcessCluster
from mynode.tools.verification.simulation.main import deterministic_scheduling
from tests.support.examples import IS_SOAK, SEED

CALLS_PER_TURN = 500

# Outside `make soak`, no result depends on the speed of the machine or on luck.
settings.register_profile(
    "mynode",
    max_examples=1_000 if IS_SOAK else 20,
    deadline=None,
    derandomize=not IS_SOAK,
    suppress_health_check=[HealthCheck.too_slow],
)
settings.load_profile("mynode")
if not IS_SOAK:
    # Hypothesis also tries the constants of all imported modules, and those depend on the tests that ran before.
    patch.object(providers, "is_local_module_file", lambda _: False).start()


def pytest_configure(config: pytest.Config) -> None:
    """A shell starts what it runs in the background with SIGINT ignored; tests of Ctrl-C need it, in children too."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    gc.set_threshold(50_000)
    os.environ["PYTHON_CPU_COUNT"] = "2"  # Otherwise the machine would decide whether a test's nodes have workers.
    if workers := config.getoption("--workers"):
        os.environ["MYNODE_WORKERS"] = str(workers)
        InProcessCluster.__init__.__kwdefaults__["workers"] = lambda _: workers


def pytest_collection_finish() -> None:
    """Garbage collections need not visit modules and tests again and again."""
    gc.freeze()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="write what the golden scripts print now into their files")
    parser.addoption("--schedule", default=str(SEED), help="the seed of the order in which Trio runs tasks")
    parser.addoption("--workers", type=int, default=0, help="give all nodes so many SQL workers")
    parser.addoption("--no-skips", action="store_true", help="fail if a test without the mark may_skip is skipped")


def pytest_sessionfinish(session: pytest.Session) -> None:
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    if reporter is not None and session.config.getoption("--no-skips"):
        for report in reporter.stats.get("skipped", ()):
            if "may_skip" not in getattr(report, "keywords", ()):
                reporter.write_line(f"\n--no-skips: {report.nodeid} was skipped", red=True)
                session.exitstatus = session.exitstatus or pytest.ExitCode.TESTS_FAILED


@pytest.fixture
def rewrite(request: pytest.FixtureRequest) -> bool:
    """Whether golden scripts shall be rewritten instead of compared."""
    return bool(request.config.getoption("--rewrite"))


@pytest.fixture(autouse=True)
def _whole_budget() -> None:
    """The plans of earlier tests count until they are collected. They must not displace those of this test."""
    caches.BUDGET.limit_bytes = caches.BUDGET.kept_bytes + DERIVED_BYTES


@pytest.fixture
def small_budget(monkeypatch: pytest.MonkeyPatch) -> caches.Budget:
    """The caches that the test makes have room for some dozen plans. Those of other tests do not count."""
    monkeypatch.setattr(caches, "BUDGET", budget := caches.Budget())
    budget.limit_bytes = 2_000_000
    return budget


@pytest.fixture
def unseen_sessions(monkeypatch: pytest.MonkeyPatch) -> None:
    """DROP DATABASE overlooks the sessions in its database, as if they had just arrived or their node were silent."""
    monkeypatch.setattr("mynode.sql.commands.databases.DatabaseObject._wait_until_unused", lambda *_: None)


@pytest.fixture(autouse=True)
def _own_logging() -> Iterator[None]:
    """No test inherits the log level that another one has chosen."""
    yield
    structlog.reset_defaults()


@pytest.fixture(autouse=True)
def _repeatable_schedule(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """A test in virtual time runs the same way each time: the seed decides the order of tasks and the session ids, and
    the speed of the machine does not decide where statements pause.
    """
    random.seed(f"{request.config.getoption('--schedule')} {request.node.name}")
    is_virtual = not {"autojump_clock", "mock_clock"}.isdisjoint(request.fixturenames)
    if is_virtual:
        monkeypatch.setattr("mynode.client.client.SystemRandom", lambda: random.Random(random.random()))
    with (
        deterministic_scheduling(random.getrandbits(64)),
        counted_turns(CALLS_PER_TURN) if is_virtual else nullcontext(),
    ):
        yield
