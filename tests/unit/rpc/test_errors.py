"""Every typed error has a gRPC status code that fits it."""

from __future__ import annotations

import pytest
from grpclib.const import Status
from grpclib.metadata import encode_bin_value, encode_grpc_message, encode_metadata

from mynode.base import errors
from mynode.base.errors import MyNodeError
from mynode.server.rpc.errors import _fail, fitted, status_of, trailers_of
from mynode.server.rpc.protobuf import ErrorDetailCodec
from mynode.session.api import ErrorInfo


def _sqlstates() -> set[str]:
    return {
        value.sqlstate for value in vars(errors).values() if isinstance(value, type) and issubclass(value, MyNodeError)
    }


@pytest.mark.parametrize(
    ("sqlstate", "status"),
    [
        ("08001", Status.UNAVAILABLE),
        ("08P01", Status.INVALID_ARGUMENT),
        ("0A000", Status.UNIMPLEMENTED),
        ("22012", Status.INVALID_ARGUMENT),
        ("23505", Status.ALREADY_EXISTS),
        ("40001", Status.ABORTED),
        ("40003", Status.UNKNOWN),
        ("42601", Status.INVALID_ARGUMENT),
        ("42703", Status.INVALID_ARGUMENT),
        ("42P01", Status.NOT_FOUND),
        ("42P07", Status.ALREADY_EXISTS),
        ("53300", Status.RESOURCE_EXHAUSTED),
        ("54000", Status.INVALID_ARGUMENT),
        ("57014", Status.DEADLINE_EXCEEDED),
        ("57P01", Status.UNAVAILABLE),
        ("57P03", Status.UNAVAILABLE),
        ("58030", Status.INTERNAL),
        ("XX000", Status.INTERNAL),
        ("XX001", Status.DATA_LOSS),
    ],
)
def test_status(sqlstate: str, status: Status) -> None:
    assert status_of(sqlstate) is status


def test_only_our_own_mistakes_are_internal() -> None:
    internal = {sqlstate for sqlstate in _sqlstates() if status_of(sqlstate) is Status.INTERNAL}
    assert {sqlstate[:2] for sqlstate in internal} <= {"XX", "F0", "58"}


def test_trailers_are_valid_metadata_whatever_the_text() -> None:
    error = ErrorInfo("42601", "", 8, "Något\r\nannat: 100 %", "", True)
    trailers = trailers_of(error)
    assert dict(encode_metadata(trailers)) == {
        "sqlstate": "42601",
        "sql-retryable": "true",
        "sql-position": "8",
        "sql-hint": "N%C3%A5got%0D%0Aannat: 100 %25",
    }


@pytest.mark.parametrize("letter", ["a", "%", "é", "\U0001f600", "\ud800"])
@pytest.mark.parametrize("lengths", [(50_000, 0, 0), (9, 9, 50_000), (9_000, 9_000, 9_000), (700, 700, 700)])
async def test_trailers_fit_what_clients_accept(letter: str, lengths: tuple[int, int, int]) -> None:
    sent: list[tuple[str, str]] = [(":status", "200"), ("content-type", "application/grpc+proto")]

    class Stream:
        async def send_trailing_metadata(self, status, status_message, status_details, metadata):
            details = encode_bin_value(ErrorDetailCodec().encode(status, status_message, status_details)).decode()
            sent.extend([("grpc-status", "16"), ("grpc-message", encode_grpc_message(status_message))])
            sent.extend([("grpc-status-details-bin", details), *encode_metadata(metadata)])

    message, hint, detail = [letter * length for length in lengths]
    await _fail(Stream(), ErrorInfo("23514", message, 2**31 - 1, hint, detail, False))
    assert sum(len(name) + len(value) + 32 for name, value in sent) < 8192


def test_only_long_texts_are_cut() -> None:
    short = ErrorInfo("23514", "check failed", None, None, "é" * 700, False)
    assert fitted(short) == short
    cut = fitted(ErrorInfo("23514", "check failed", None, "Try again.", "é" * 20_000, False))
    assert (cut.message, cut.hint) == ("check failed", "Try again.")
    assert cut.detail.endswith("é" * 700 + "...")
