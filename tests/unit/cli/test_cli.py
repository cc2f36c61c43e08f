"""The command line: one line and the right exit code for what a person can get wrong."""

from __future__ import annotations

import socket
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from mynode import __version__
from mynode.base.errors import InvariantViolation, NoQuorumError
from mynode.tools import cli
from mynode.tools.cli import subcommands

Mynode = Callable[..., tuple[int, str, str]]


@pytest.fixture
def mynode(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Mynode:
    """Runs `mynode` with arguments in this process: its exit code, standard output and standard error."""

    def run(*arguments: str) -> tuple[int, str, str]:
        monkeypatch.setattr(sys, "argv", ["mynode", *arguments])
        with pytest.raises(SystemExit) as ended:
            cli.main()
        captured = capsys.readouterr()
        return int(ended.value.code or 0), captured.out, captured.err

    return run


def test_version(mynode: Mynode) -> None:
    assert mynode("--version") == (0, f"mynode {__version__}\n", "")


def test_unknown_options_are_wrong_usage(mynode: Mynode) -> None:
    assert mynode("sql", "--nope")[0] == 2
    assert mynode("nope")[0] == 2


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["node", "--config", "/nope"], "cannot read the configuration /nope: No such file or directory"),
        (["cluster", "--nodes", "10"], "a cluster has 1 to 9 nodes, not 10"),
        (["cluster", "--data-dir", "/dev/null/data"], "cannot use data directory /dev/null/data: Not a directory"),
        (
            ["sql", "nowhere", "-c", "SELECT 1"],
            '"nowhere" is not an address (Write host:port, such as 127.0.0.1:9601 or [::1]:9601.)',
        ),
        (["sql", "-c", "SELECT 1", "-f", "x"], "-c and -f cannot be combined"),
        (["sql", "-f", "/nope"], "cannot read /nope: No such file or directory"),
        (["sql", "--embedded", "x", "127.0.0.1:1"], "--embedded cannot be combined with addresses"),
        (["bench", "dance"], 'unknown workload "dance" (Choose one of read, write, increment, transfer.)'),
        (["bench", "read", "--seconds", "1", "--count", "1"], "--seconds and --count cannot be combined"),
        (["bench", "read", "--workers", "0"], "--workers must be 1 to 4096, not 0"),
    ],
)
def test_what_is_wrong_is_one_line(mynode: Mynode, arguments: list[str], message: str) -> None:
    assert mynode(*arguments) == (2, "", f"mynode: error: {message}\n")


def test_a_port_in_use_is_one_line_and_starts_nothing(mynode: Mynode, tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        code, out, err = mynode("cluster", "--nodes", "1", "--base-port", str(port), "--data-dir", str(tmp_path))
    assert (code, out) == (2, "")
    assert err == f"mynode: error: cannot listen on 127.0.0.1:{port}: Address already in use\n"


def test_describe_shows_a_table_with_its_constraints(mynode: Mynode, tmp_path: Path) -> None:
    directory = str(tmp_path / "data")
    tables = """
        CREATE TABLE account (id SERIAL PRIMARY KEY);
        CREATE TABLE "Big ""Pay" ("who is" INT REFERENCES account ON DELETE CASCADE, n INT DEFAULT 2 + 3 CHECK (n > 0));
        CREATE VIEW known AS SELECT id FROM account"""
    assert mynode("sql", "--embedded", directory, "-c", tables)[0] == 0
    code, out, err = mynode("sql", "--embedded", directory, "-c", '\\d "Big ""Pay"\n\\d public.account\n\\d KNOWN')
    assert (code, err) == (0, "")
    assert [line for line in out.split("\n") if line and line[0] not in "+|("] == [
        "Defaults:",
        "    n: (2 + 3)",
        "Check constraints:",
        '    "Big "Pay_n_check" CHECK (n > 0)',
        "Foreign keys:",
        '    "Big "Pay_who is_fkey" FOREIGN KEY (who is) REFERENCES account ON DELETE CASCADE ON UPDATE NO ACTION',
        "Indexes:",
        '    "account_pkey" PRIMARY KEY (id)',
        "Defaults:",
        "    id: nextval('account_id_seq'::regclass)",
        "View:",
        "     SELECT id",
        "       FROM account;",
    ]


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def test_no_node_reachable_is_exit_code_3(mynode: Mynode) -> None:
    address = f"127.0.0.1:{free_port()}"
    code, out, err = mynode("sql", address, "-c", "SELECT 1; SELECT 2")
    assert (code, out) == (3, "")
    assert err.startswith(f"ERROR:  no node answers at {address} (SQLSTATE 08001)\nDETAIL:  ")
    code, out, err = mynode("export", address)
    assert (code, out, f"no node answers at {address}" in err) == (3, "", True)
    code, out, _ = mynode("status", address)
    assert code == 3
    assert out.splitlines()[0] == "down: no node answers"
    assert out.splitlines()[3].split() == [address, "unreachable"]
    assert "refused" in out.splitlines()[4]
    assert mynode("bench", "read", address)[0] == 3


def test_errors_inside_groups_are_found_and_our_own_mistakes_keep_their_traceback(
    mynode: Mynode, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail() -> None:
        raise ExceptionGroup("nursery", [ExceptionGroup("inner", [NoQuorumError("no quorum")])])

    monkeypatch.setattr(subcommands, "app", fail)
    assert mynode() == (3, "", "mynode: error: no quorum\n")

    def mistake() -> None:
        raise InvariantViolation("two and two is four")

    monkeypatch.setattr(subcommands, "app", mistake)
    code, _, err = mynode()
    assert code == 1
    assert "Traceback" in err


def test_an_interrupt_is_one_line(mynode: Mynode, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted() -> None:
        raise BaseExceptionGroup("of a nursery", [KeyboardInterrupt()])

    monkeypatch.setattr(subcommands, "app", interrupted)
    assert mynode("status") == (130, "", "mynode: interrupted\n")
