"""`mynode fault`: asks the console of a running `mynode cluster` to break or repair something."""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from http.client import HTTPConnection
from typing import Final

from mynode.base.address import Address
from mynode.base.errors import ConfigError, ConnectionFailedError
from mynode.base.process.exit_codes import EXIT_DONE
from mynode.tools.cluster.faults import Fault


def send_fault(console: str, fault: Fault) -> int:
    """Send the request, and print what is broken now. Returns the exit code."""
    address = Address.parse(console)
    connection = HTTPConnection(address.host, address.port, timeout=10)
    try:
        connection.request("POST", "/api/faults", json.dumps(asdict(fault)))
        answer = json.loads(connection.getresponse().read())
    except (OSError, ValueError) as error:
        raise ConnectionFailedError(
            f"there is no console at {address}: {error}", hint="Start the cluster with `mynode cluster`."
        ) from error
    finally:
        connection.close()
    if "error" in answer:
        raise ConfigError(answer["error"], hint=answer["hint"])
    sys.stdout.write("\n".join(_in_words(answer)) + "\n")
    return EXIT_DONE


_WORDS: Final = {
    "killed": "node {} is killed",
    "paused": "node {} is paused",
    "full": "the disk of node {} is full",
    "cut": "messages from node {} to node {} are lost",
    "delayed": "messages from node {} to node {} are {} ms late",
}


def _in_words(broken: Mapping[str, Sequence[Sequence[int]]]) -> list[str]:
    return [_WORDS[kind].format(*each) for kind in _WORDS for each in broken[kind]] or ["nothing is broken"]
