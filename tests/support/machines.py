"""Runs shell commands on several "machines", each a root shell with its own name, network, `/etc` and `/var/lib`.

`run` starts this module as the first process of a new PID namespace, so whatever the commands start ends with it. The
network is the torture's, and reaches nothing outside. Small scripts stand in for `ssh`, `scp` and `systemctl`.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from mynode.tools.verification.torture.network import open_network

type Step = tuple[Sequence[str], str]
"""The machines that run a command at the same time, and the command."""

MACHINES: Final = ("db1", "db2", "db3", "app", "store")
_ALONE: Final = ("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc")
_END: Final = "end of the command: "

_STAND_INS: Final = {
    "ssh": 'exec nsenter --net --mount --uts --target "$(cat "$MACHINES/$1.pid")" sh -c "${*:2}"',
    "scp": """to=${!#}; exec cp "${@:1:$#-1}" "/proc/$(cat "$MACHINES/${to%%:*}.pid")/root${to#*:}" """,
    # A service may read everything, since its user may be unable to reach this Python. A start ends when it listens.
    "systemctl": r"""
        name=${!#}; pid=/var/lib/$name.pid
        setting() { sed -n "s|/opt/mynode|$VIRTUAL_ENV|; s/^$1=-\?//p" "/etc/systemd/system/$name.service"; }
        case $1 in
        kill) kill -s "$3" "$(cat "$pid")" ;;
        stop | disable) [ -e "$pid" ] || exit 0
            touch "$pid.stop"; kill "$(cat "$pid")" || true; while [ -e "$pid" ]; do sleep 0.2; done ;;
        enable | start)
            user=$(setting User); user=${user:-nobody}
            for state in $(setting StateDirectory); do install -d -m 700 -o "$user" "/var/lib/$state"; done
            file=$(setting EnvironmentFile); mapfile -t variables < "${file:-/dev/null}"
            variables+=("STATE_DIRECTORY=/var/lib/$(setting StateDirectory)" "PYTHON_CPU_COUNT=$PYTHON_CPU_COUNT")
            rm -f "$pid.stop"
            (until [ -e "$pid.stop" ]; do
                env -i -C / "${variables[@]}" setpriv --reuid "$user" --regid "$(id -g "$user")" --clear-groups \
                    --inh-caps +dac_read_search --ambient-caps +dac_read_search sh -c "exec $(setting ExecStart)" &
                echo $! > "$pid"; [ ! -e "$pid.stop" ] || kill $!
                wait $! || sleep "$(setting RestartSec)"
            done; rm "$pid") < /dev/null &>> "$MACHINES/services.log" &
            until ss -Hltn | grep -q .; do sleep 0.2; done ;;
        esac""",
}

_BOOT: Final = """
    set -e; echo $$ > "$MACHINES/{name}.pid"
    mount -t tmpfs none /var/lib; mkdir /var/lib/.etc /var/lib/.work
    mount -t overlay none /etc -o lowerdir=/etc,upperdir=/var/lib/.etc,workdir=/var/lib/.work
    mount -t tmpfs none /run; mkdir -p /run/systemd/system; echo {name} > /proc/sys/kernel/hostname
    rm -rf /etc/mynode; mkdir -p /etc/systemd/system; cp "$MACHINES/hosts" /etc/hosts
    mkdir "$MACHINES/{name}"; cd "$MACHINES/{name}"; ln -s "$OLDPWD/deploy"; ln -s "$VIRTUAL_ENV" .venv
    set +e
"""


def are_available() -> bool:
    """Whether this is root on a Linux that allows namespaces."""
    has_tools = all(map(shutil.which, ("ip", "ss", "nft", "nsenter", "unshare", "setpriv", "useradd")))
    return has_tools and subprocess.run([*_ALONE, "true"], capture_output=True, check=False).returncode == 0


def run(steps: Sequence[Step], directory: Path, timeout_s: float) -> list[str]:
    """What each step prints on its first machine. Fails if a command does; the services log into `directory`."""
    done = subprocess.run(
        [*_ALONE, sys.executable, "-m", __name__, str(directory)],
        input=json.dumps(steps),
        stdout=subprocess.PIPE,
        text=True,
        cwd=Path(__file__).parents[2],
        timeout=timeout_s,
        check=True,
    )
    return [json.loads(line) for line in done.stdout.splitlines()]


def _boot(directory: Path, name: str, enter: Sequence[str]) -> subprocess.Popen[str]:
    path = f"{directory}/bin:{sys.prefix}/bin:{os.environ['PATH']}"
    cores = {"PYTHON_CPU_COUNT": str(os.process_cpu_count())}
    shell = subprocess.Popen(
        [*enter, "unshare", "--mount", "--uts", "bash"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env={"PATH": path, "LANG": "C.UTF-8", "MACHINES": str(directory), "VIRTUAL_ENV": sys.prefix, **cores},
    )
    _send(shell, _BOOT.format(name=name))
    _answer(shell)
    return shell


def _send(shell: subprocess.Popen[str], command: str) -> None:
    print(f"{{ {command}\n}} < /dev/null; echo '{_END}'$?", file=shell.stdin, flush=True)


def _answer(shell: subprocess.Popen[str]) -> str:
    lines: list[str] = []
    for line in shell.stdout or ():
        if line == f"{_END}0\n":
            return "".join(lines)
        sys.stderr.write(line)
        if _END in line:
            break
        lines.append(line)
    sys.exit("the command has failed")


def main(directory: Path, steps: Sequence[Step]) -> None:
    (directory / "bin").mkdir()
    for name, script in _STAND_INS.items():
        (directory / "bin" / name).write_text(f"#!/bin/bash\nset -e\n{script}\n")
        (directory / "bin" / name).chmod(0o755)
    names = dict(enumerate(MACHINES, 1))
    with open_network(list(names), namespaces=True) as network:
        hosts = "".join(f"{network.addresses[number].host} {name}\n" for number, name in names.items())
        (directory / "hosts").write_text(f"127.0.0.1 localhost\n{hosts}")
        shells = {name: _boot(directory, name, network.namespaces[number]) for number, name in names.items()}
        for machines, command in steps:
            sys.stderr.write(f"{','.join(machines)}# {command}\n")
            for name in machines:
                _send(shells[name], command)
            answers = [_answer(shells[name]) for name in machines]
            sys.stdout.write(json.dumps(answers[0]) + "\n")


if __name__ == "__main__":
    main(Path(sys.argv[1]), json.load(sys.stdin))
