"""The commands of the tutorials, docs/moving.md and the README, on machines of the test's own."""

from __future__ import annotations

import re
import shutil
import sys
from pathlib import Path

import pytest

from tests.support import machines

ROOT = Path(__file__).parents[2]
NODES = ("db1", "db2", "db3")
PROMPTS = {"all": (*NODES, "app"), "db": NODES}
COMMAND = re.compile(r"^(\w+)# (.*<<EOF\n(?s:.*?)^EOF|.*)\n((?:(?!\w+# |```).*\n)*)", re.MULTILINE)
ENDPOINT = "AWS_ENDPOINT_URL=http://store:9000"
SECRETS = ("mynode1-second…", "mynode1-third…", "mynode1-proxy…", "password…", "recovery…")
PROXY_METRICS = """python -c 'from urllib.request import *; print(urlopen("http://127.0.0.1:5432/metrics").read())'"""

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(not machines.are_available(), reason="needs root, namespaces, iproute2 and nftables"),
]


def until_listens(port: int) -> str:
    return f"until ss -Hltn | grep -q :{port}; do sleep 0.2; done"


def application() -> str:
    """The tutorial's program that kills the leader, with its output. by-hand.md only links to it."""
    tutorial = (ROOT / "docs" / "tutorial.md").read_text("utf-8")
    (program,) = re.findall(r"^app# python <<EOF.*?```", tutorial, re.MULTILINE | re.DOTALL)
    return program


def steps_of(name: str, until: str = "## Before you rely on it") -> tuple[list[machines.Step], list[str]]:
    """A page's steps up to a heading, after one that starts its store, and what it shows as their output."""
    page = (ROOT / "docs" / name).read_text("utf-8").partition(until)[0].replace("/opt/mynode", sys.prefix)
    page = page.replace("(tutorial.md#kill-the-leader)", f"\n{application()}")
    page = page.replace("=…\nEOF", f"=…\n{ENDPOINT}\nEOF").replace("export AWS_", f"export {ENDPOINT} AWS_")
    page = page.replace("=…", "=test").replace("init --backup", "init > ../printed --backup")
    installation, *commands = COMMAND.findall(page)
    assert "install" in installation[1], "the machines reach no index, so they use this environment instead"
    store = "mkdir acme-backups; rclone serve s3 . --addr :9000 --auth-key test,test --config '' &> ../store.log &"
    steps = [(PROMPTS.get(prompt, (prompt,)), with_secrets(command)) for prompt, command, _ in commands]
    return [(["store"], f"{store} {until_listens(9000)}"), *steps], ["", *(output for *_, output in commands)]


def with_secrets(command: str) -> str:
    """Put in what `mynode init` has printed: the last words of its indented lines."""
    if "> ../printed" in command:
        return f"{command} && cat ../printed"
    for number, shown in enumerate(SECRETS, 1):
        command = command.replace(shown, f"$(awk '/^ / && ++n == {number} {{ print $NF }}' ../printed)")
    return command


def as_shown(output: str) -> str:
    for secret, shown in zip(re.findall(r"^ +.*?(\S+)$", output, re.MULTILINE), SECRETS, strict=False):
        output = output.replace(secret, shown)
    return re.sub(r"10\.77\.(\d+)\.\d+:", r"10.0.0.\1:", output)


@pytest.mark.skipif(shutil.which("rclone") is None, reason="rclone is not installed")
@pytest.mark.parametrize("page", ["tutorial.md", "by-hand.md"])
def test_the_tutorial(tmp_path: Path, page: str) -> None:
    steps, shown = steps_of(page)
    after_kill = 1 + shown.index("[('tea',), ('milk',)]\n")
    steps.insert(after_kill, (["app"], PROXY_METRICS))

    printed = machines.run(steps, tmp_path, timeout_s=500)

    assert 'mynode_proxy_replays_total{result="same"} 1.0' in printed.pop(after_kill), "the kill met the transaction"
    assert [as_shown(each) for each, wanted in zip(printed, shown, strict=True) if wanted] == list(filter(None, shown))
    assert shown.count("[('tea',), ('milk',)]\n") == 2


OLD_SERVER = """set -e; install -d -o nobody /var/lib/old; cd /var/lib/old
as_nobody='setpriv --reuid nobody --regid nogroup --clear-groups'
$as_nobody initdb --no-sync --username postgres --encoding UTF8 --locale C data
$as_nobody openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=old -keyout data/server.key -out data/server.crt
echo 'hostssl all all all scram-sha-256' >> data/pg_hba.conf
$as_nobody pg_ctl -D data -l log -o '-h 0.0.0.0 -k /var/lib/old -l -F -c wal_level=logical' start
psql -h /var/lib/old -U postgres -c "CREATE USER librarian REPLICATION PASSWORD 'old secret'" \\
    -c 'GRANT pg_create_subscription TO librarian' -c 'CREATE DATABASE library OWNER librarian'
psql -h /var/lib/old -U librarian library -c "CREATE TABLE book (id serial PRIMARY KEY, title text);
    CREATE TABLE log (line text); INSERT INTO book (title) VALUES ('first'); INSERT INTO log VALUES ('a'), ('a')"
set +e"""
CONTENTS = '-Atc "SELECT array(SELECT b FROM book b ORDER BY id), array(SELECT line FROM log)"'
LEFT_BEHIND = (
    "SELECT slot_name::text FROM pg_replication_slots UNION ALL SELECT pubname FROM pg_publication "
    "UNION ALL SELECT relname FROM pg_class WHERE relreplident = 'f'"
)
LAST_WRITES = "UPDATE log SET line = 'b'; INSERT INTO book (title) VALUES ('last')"
NEW_WRITES = "UPDATE log SET line = 'c'; INSERT INTO book (title) VALUES ('new') RETURNING id"
MOVED, CHANGED = '{"(1,first)","(2,last)"}|{b,b}\n', '{"(1,first)","(2,last)","(3,new)"}|{c,c}\n'
AFTER_MOVING_COMMANDS = {
    "--follow": {f'psql "$OLD" -qc "SET synchronous_commit = off" -c "{LAST_WRITES}"': ""},
    "--finish": {
        f'wait $following && psql "$OLD" -Atc "{LEFT_BEHIND}"': "",
        f'psql "$NEW" {CONTENTS} -c "SHOW transaction_isolation"': f"{MOVED}read committed\n",
    },
    "CREATE SUBSCRIPTION": {f'psql "$NEW" -Atqc "{NEW_WRITES}"': "3\n"},
    "DROP SUBSCRIPTION": {f"""psql "$OLD" {CONTENTS} -c "SELECT nextval('book_id_seq') > 3" """: f"{CHANGED}t\n"},
    "library_copy": {f'psql "$NEW dbname=library_copy" {CONTENTS}': CHANGED},
}
"""For the command of the page that has these words: what the test runs after it, and exactly what that prints."""


@pytest.mark.skipif(not all(map(shutil.which, ("rclone", "initdb"))), reason="needs rclone and PostgreSQL")
def test_moving_in_and_back(tmp_path: Path) -> None:
    """The store is also the old server, and the cluster is also the other one."""
    page = re.sub(r"(?<=[@ ])old(?=[/:]| chmod)", "store", (ROOT / "docs" / "moving.md").read_text("utf-8"))
    commands = re.findall(r"^ +\$ (.*)\n((?: {4,}[^$ \n].*\n)*)", page.replace("other1", "db2"), re.MULTILINE)
    checks = dict(AFTER_MOVING_COMMANDS)
    steps: list[tuple[str, set[str] | str]] = []
    for command, shown in commands:
        if command.endswith("--follow"):
            waiting = "until grep -qs 'caught up' follow || ! kill -0 $following; do sleep 0.2; done"
            run = f"{command} &> follow & following=$!; {waiting}; cat follow"
        elif shown.strip() == "t":
            run = f"until {command} | grep -x t; do sleep 0.2; done"
        else:
            run = f"set -o pipefail; {command}"
        steps.append((run, set(map(str.strip, shown.splitlines()))))
        for words in [each for each in checks if each in command]:
            steps += checks.pop(words).items()
    assert not checks
    before = [*steps_of("tutorial.md", until="app# mynode proxy")[0], (["store"], OLD_SERVER)]

    printed = machines.run([*before, *((["db1"], with_secrets(each)) for each, _ in steps)], tmp_path, timeout_s=300)

    for (command, wanted), output in zip(steps, printed[len(before) :], strict=True):
        assert output == wanted if isinstance(wanted, str) else wanted <= set(output.splitlines()), (command, output)


@pytest.mark.skipif(shutil.which("psql") is None, reason="psql is not installed")
def test_the_transaction_of_the_readme_outlives_every_node(tmp_path: Path) -> None:
    readme = (ROOT / "README.md").read_text("utf-8")
    (table,) = re.findall(r'\$ (mynode sql -c ".*?")\n', readme, re.DOTALL)
    (psql,) = re.findall(r"\$ (psql -h .*)", readme)
    typed = "".join(re.findall(r"mynode=\*?> (.*\n)", readme))
    commands = [
        f".venv/bin/mynode cluster &> ../services.log & {until_listens(9599)}",
        f".venv/bin/{table}",
        f"{psql} <<'EOF'\n{typed}EOF",
        f"""{psql} -Atc "SELECT balance FROM account WHERE owner = 'ada'" """,
    ]

    *_, session, balance = machines.run([(["app"], command) for command in commands], tmp_path, timeout_s=300)

    assert (session.splitlines()[-1], balance) == ("COMMIT", "110\n")
