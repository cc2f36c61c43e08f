"""Finds out at once that no node runs, which a statement would report only after half a minute of attempts."""

from __future__ import annotations

from mynode.base.errors import ConnectionFailedError
from mynode.client.client import STATUS_TIMEOUT_S, Client


async def answering_nodes(client: Client, patience_s: float = STATUS_TIMEOUT_S) -> int:
    """The number of nodes that answer a request for their status. Raises `ConnectionFailedError` if none does."""
    reports = await client.status(timeout=patience_s)
    answering = sum(report.status is not None for report in reports)
    if not answering:
        raise ConnectionFailedError(
            f"no node answers at {', '.join(report.address for report in reports)}",
            detail=str(reports[0].error),
            hint="Is the cluster running? If it uses TLS, pass the CA's certificate with --ca.",
        )
    return answering
