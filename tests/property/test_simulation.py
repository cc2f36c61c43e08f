"""Whole clusters under random faults and changes in virtual time: what clients saw must have been possible.

`make soak` runs more seeds; a failure names its seed. `test_planted_bugs.py` shows that the verdict can be bad.
"""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from functools import cache

import pytest

import mynode.machine.machine
from mynode.machine.machine import Machine
from mynode.session.batch import Batch
from mynode.tools.verification.checkers.linearizable import Kind, Operation, is_linearizable
from mynode.tools.verification.checkers.tenures import Tenure, check_tenures
from mynode.tools.verification.simulation.main import EVERYTHING, Focus, run_simulations, simulate
from mynode.tools.verification.workloads.holders import HOLDERS
from tests.support.examples import seeds

STEPS = 6


def simulated(seed, steps, focus=EVERYTHING, *, lease_reads=False, hash_seed="0"):
    """The output of a run that passes. It has its own process: the caches of other tests would move its pauses."""
    options = f"--seed {seed} --steps {steps} {'--lease-reads' * lease_reads} {' '.join(focus.options())}"
    command = [sys.executable, "-W", "error", "-m", "mynode", "simulate", *shlex.split(options)]
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, ""), done.stdout + done.stderr
    return done.stdout


@cache
def output_of(seed: int, lease_reads: bool) -> str:
    return simulated(seed, STEPS, lease_reads=lease_reads)


@pytest.mark.parametrize("lease_reads", [False, True])
@pytest.mark.parametrize("seed", seeds(3, soak=200))
def test_histories_are_linearizable_and_nodes_equal(seed: int, lease_reads: bool) -> None:
    assert output_of(seed, lease_reads).endswith("all histories are linearizable, and all nodes hold the same data\n")


def test_a_seed_is_one_run_to_the_byte() -> None:
    """Also in a process whose hashes of bytes and texts differ."""
    assert simulated(1, STEPS, lease_reads=True, hash_seed="random") == output_of(1, True)


@pytest.mark.parametrize("seed", seeds(1, soak=100))
def test_without_faults_writers_wait_and_run_in_batches(seed, monkeypatch):
    sizes, command = set(), Batch.command

    def counted(batch):
        sizes.add(len((made := command(batch)).requests))
        return made

    monkeypatch.setattr(Batch, "command", counted)
    focus = Focus(("counter", "transfers", "advisory locks", "bursts"), is_calm=True)
    simulate(seed, STEPS, lambda _: None, focus=focus)
    assert max(sizes) > 1


@pytest.mark.parametrize("seed", seeds(1, soak=100))
def test_large_transactions_are_whole_under_faults(seed):
    simulated(seed, STEPS, Focus(("large transactions",)))


@pytest.mark.parametrize("seed", seeds(2, soak=100))
def test_behind_a_proxy_nobody_notices_the_loss_of_a_node(seed):
    workloads = ("sessions", "counter", "notifications", "advisory locks")
    simulated(seed, STEPS, Focus(workloads, is_mild=True))


@pytest.mark.parametrize("seed", seeds(1, soak=100))
def test_behind_a_proxy_holders_keep_their_locks_and_get_no_error(seed):
    simulated(seed, 4, Focus([kind.name for kind in HOLDERS], is_mild=True))


@pytest.mark.parametrize("seed", seeds(1, soak=100))
def test_workers_are_correct_under_all_faults(seed):
    simulated(seed, 4, Focus(workers=2))


@pytest.mark.parametrize("seed", seeds(1, soak=100))
def test_clients_see_a_correct_history_while_only_workers_fail(seed):
    simulated(seed, 6, Focus(("set", "counter"), workers=2, only_workers=True))


@pytest.mark.parametrize("seed", seeds(1, soak=100))
def test_behind_a_proxy_nobody_notices_the_loss_of_a_worker(seed):
    simulated(seed, 4, Focus([kind.name for kind in HOLDERS], is_mild=True, workers=2))


def test_tenures_of_one_lock_must_not_overlap():
    apart = [Tenure(1, 0, 5), Tenure(2, 1, 2), Tenure(1, 5, 6)]
    assert not check_tenures(apart, "job")
    assert len(check_tenures([*apart, Tenure(1, 1, 2), Tenure(1, 3, 4)], "job")) == 2


def test_retries_stay_exact_while_outcomes_and_history_expire(monkeypatch):
    statuses, view = [], Machine.view

    def noted(machine):
        statuses.append(machine.status())
        return view(machine)

    monkeypatch.setattr(Machine, "view", noted)
    simulate(3, 1, lambda _: None, focus=Focus(("counter", "list-append")))
    assert statuses[-1].horizon > 0
    assert statuses[-1].watermark > 0


def test_the_command_fails_with_the_verdict(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(mynode.machine.machine, "conflict", lambda *_: None)
    assert run_simulations(1, 1, 200, focus=Focus(("write skew",))) == 1
    out = capsys.readouterr().out
    assert "\nFAILED: this history is not correct\n" in out
    assert re.search(r"\nagain: mynode simulate --seed \d+ --steps 1 --workload 'write skew'\n\Z", out)


# --- the judge --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("history", "expected"),
    [
        ([Operation(Kind.WRITE, 1, 1, returned=2), Operation(Kind.READ, 3, 1, returned=4)], True),
        ([Operation(Kind.WRITE, 1, 1, returned=2), Operation(Kind.READ, 3, 0, returned=4)], False),
        ([Operation(Kind.WRITE, 1, 1, returned=4), Operation(Kind.READ, 2, 0, returned=3)], True),
        (
            [
                Operation(Kind.WRITE, 1, 1),
                Operation(Kind.READ, 3, 0, returned=4),
                Operation(Kind.READ, 5, 1, returned=6),
            ],
            True,
        ),
        (
            [
                Operation(Kind.WRITE, 1, 1),
                Operation(Kind.READ, 3, 1, returned=4),
                Operation(Kind.READ, 5, 0, returned=6),
            ],
            False,
        ),
        ([Operation(Kind.SWAP, 1, 2, expected=0, swapped=False, returned=2)], False),
        ([Operation(Kind.SWAP, 1, 2, expected=1, swapped=False, returned=2)], True),
        ([Operation(Kind.SWAP, 1, 2, expected=1, swapped=True, returned=2)], False),
    ],
)
def test_the_judge_tells_what_can_be(history: list[Operation], expected: bool) -> None:
    assert is_linearizable(history, 0) is expected
