"""What the console knows about the cluster's proxy: it reads the proxy's metrics."""

from __future__ import annotations

from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import Final

import trio
from prometheus_client.parser import text_string_to_metric_families

from mynode.base.address import Address
from mynode.tools.console.events import Emit

_INTERVAL_S: Final = 0.5
_TIMEOUT_S: Final = 2.0


async def tell_proxy(address: Address, emit: Emit) -> None:
    """Send the event `proxy` now, and whenever it changes."""
    told: object = None
    while True:
        if (now := await trio.to_thread.run_sync(_report, address, abandon_on_cancel=True)) != told:
            await emit("proxy", now)
            told = now
        await trio.sleep(_INTERVAL_S)


def _report(address: Address) -> dict[str, object]:
    try:
        with closing(HTTPConnection(address.host, address.port, timeout=_TIMEOUT_S)) as connection:
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
    except (OSError, HTTPException) as error:
        return {"address": address, "error": str(error)}
    samples = [sample for family in text_string_to_metric_families(text) for sample in family.samples]

    def by(label: str, name: str) -> dict[str, float]:
        return {each.labels.get(label, ""): each.value for each in samples if each.name == f"mynode_proxy_{name}"}

    moves = sum(by("", "moves_total").values())
    return {
        "address": address,
        "sessions": by("node", "sessions"),
        "moves": moves,
        "replays": by("result", "replays_total"),
    }
