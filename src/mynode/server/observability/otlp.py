"""Posts a request to an OpenTelemetry collector, and treats its answer as the specification of OTLP/HTTP asks.

| answer                              | what happens                                                             |
|-------------------------------------|--------------------------------------------------------------------------|
| 2xx                                 | done; what `partialSuccess` rejects is reported, and never sent again    |
| 429, 502, 503, 504, or none at all  | sent again, after `Retry-After` or an exponential backoff with jitter    |
| any other                           | an error, without another attempt                                        |
"""

from __future__ import annotations

import random
import time
from contextlib import suppress
from email.utils import mktime_tz, parsedate_tz
from http.client import HTTPException
from typing import Final, NamedTuple
from urllib.error import HTTPError
from urllib.request import HTTPRedirectHandler, Request, build_opener

import msgspec
import trio

from mynode.base.limits import KIB
from mynode.loop.threads import only_in_thread

TIMEOUT_S: Final = 5
"""For each step of one attempt."""
FIRST_PAUSE_S: Final = 1.0
GIVE_UP_S: Final = 60.0
"""No attempt begins later than this after the first. Newer traces wait meanwhile."""
MAX_ANSWER_BYTES: Final = 64 * KIB
MAX_REMARK_CHARS: Final = 500
_RETRYABLE: Final = frozenset({429, 502, 503, 504})


class ExportError(Exception):
    """The collector has not taken the request, and it is not sent again."""


class _Answer(NamedTuple):
    status: int
    retry_after: str
    body: bytes


class _PartialSuccess(msgspec.Struct, rename="camel"):
    rejected_spans: int | None = None
    error_message: str | None = None


class _Body(msgspec.Struct, rename="camel"):
    """The fields of an ExportTraceServiceResponse, and the message of a google.rpc.Status, which reports a failure."""

    partial_success: _PartialSuccess | None = None
    message: str | None = None


async def post(url: str, request: bytes) -> tuple[int, str]:
    """Deliver a JSON request. Returns how many spans the collector rejected, and why; raises `ExportError`."""
    deadline, backoff_s = trio.current_time() + GIVE_UP_S, FIRST_PAUSE_S
    while True:
        pause_s = backoff_s * random.uniform(0.5, 1)
        try:
            answer = await only_in_thread(lambda: _attempt(url, request))
        except ValueError as error:
            raise ExportError(f"invalid URL: {error}") from error
        except (OSError, HTTPException) as error:
            failure = str(error)[:MAX_REMARK_CHARS]
        else:
            body = _decode(answer.body)
            if 200 <= answer.status < 300:
                partial = body.partial_success or _PartialSuccess()
                return partial.rejected_spans or 0, (partial.error_message or "")[:MAX_REMARK_CHARS]
            failure = f"HTTP {answer.status} {(body.message or '')[:MAX_REMARK_CHARS]}".rstrip()
            if answer.status not in _RETRYABLE:
                raise ExportError(failure)
            pause_s = max(pause_s, _seconds(answer.retry_after))
        if trio.current_time() + pause_s > deadline:
            # The next request must not come too early either.
            await trio.sleep_until(deadline)
            raise ExportError(failure)
        await trio.sleep(pause_s)
        backoff_s *= 2


class _NoRedirects(HTTPRedirectHandler):
    """urllib would follow a redirect with a GET, without the spans, and that would look like a success."""

    def redirect_request(self, *_: object, **__: object) -> None:
        return None


def _attempt(url: str, body: bytes) -> _Answer:
    request = Request(url, body, {"Content-Type": "application/json"})
    try:
        response = build_opener(_NoRedirects).open(request, timeout=TIMEOUT_S)
    except HTTPError as refusal:
        response = refusal
    with response:
        content = b""
        with suppress(OSError, HTTPException):  # The status has decided; spans that were taken must not come twice.
            content = response.read(MAX_ANSWER_BYTES)
        return _Answer(response.status, response.headers.get("Retry-After", ""), content)


def _decode(body: bytes) -> _Body:
    """Only the status counts if the body is not OTLP's JSON, as with the error page of a proxy."""
    try:
        return msgspec.json.decode(body, type=_Body, strict=False)  # Protobuf's JSON has 64-bit numbers as strings.
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return _Body()


def _seconds(retry_after: str) -> float:
    """How long `Retry-After` asks to wait. It is a number of seconds or a date (RFC 9110, section 10.2.3)."""
    with suppress(ValueError, OverflowError):
        date = parsedate_tz(retry_after)
        return float(int(retry_after)) if date is None else mktime_tz(date) - time.time()
    return 0
