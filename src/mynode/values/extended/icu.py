"""The parts of ICU that collations need: sort keys, case and the names of locales.

The library is the one inside the package icu4py, never the machine's, so all nodes of a release have the same. That
package has no bindings for collators, so this module calls the C functions.
"""

from __future__ import annotations

import ctypes
import weakref
from collections.abc import Callable
from concurrent.futures import Future
from ctypes import POINTER, byref, c_char_p, c_int, c_void_p, create_string_buffer
from functools import cache
from importlib.util import find_spec
from itertools import count, takewhile
from threading import Thread
from typing import Any, Final

from mynode.base.invariant import unreachable
from mynode.base.limits import MAX_ROW_BYTES
from mynode.base.pausing import TURN_S, pause_if_due
from mynode.base.sql_errors import InvalidParameterValueError
from mynode.values.portions import too_long

VERSION: Final = "78"
"""The major version, which is a part of the name of each function."""
_STATUS: Final = POINTER(c_int)
_SORT_KEY: Final = "ucol_getSortKey", c_int, c_void_p, c_char_p, c_int, c_char_p, c_int
_BUFFER_OVERFLOW: Final = 15
_ALTERNATE, _SHIFTED, _SYMBOLS = 1, 20, 0x1002
_MOST_NAME_BYTES: Final = 160


@cache
def _function(name: str, result: Any, *parameters: Any, releases_gil: bool = False) -> Callable[..., Any]:
    module = find_spec("icu4py.messageformat") or unreachable("icu4py is installed")
    prototype = (ctypes.CFUNCTYPE if releases_gil else ctypes.PYFUNCTYPE)(result, *parameters)
    found: Callable[..., Any] = prototype((f"{name}_{VERSION}", ctypes.PyDLL(module.origin)))
    return found


def _checked(locale: str, function: Callable[..., Any], *arguments: object) -> Any:
    status = c_int()
    result = function(*arguments, byref(status))
    if status.value > 0:
        reason = _function("u_errorName", c_char_p, c_int)(status.value).decode()
        raise InvalidParameterValueError(f'could not open collator for locale "{locale}": {reason}')
    return result


class Order:
    """The order of a locale. Raises `InvalidParameterValueError` if it has an invalid option.

    Args:
        only_letters: spaces, punctuation and symbols other than currencies are ignored.
    """

    def __init__(self, locale: str, *, only_letters: bool = False) -> None:
        self._handle = _checked(locale, _function("ucol_open", c_void_p, c_char_p, _STATUS), locale.encode())
        weakref.finalize(self, _function("ucol_close", None, c_void_p), self._handle).atexit = False
        self._sort_key = _function(*_SORT_KEY)
        if only_letters:
            set_attribute = _function("ucol_setAttribute", None, c_void_p, c_int, c_int, _STATUS)
            _checked(locale, set_attribute, self._handle, _ALTERNATE, _SHIFTED)
            _checked(locale, _function("ucol_setMaxVariable", None, c_void_p, c_int, _STATUS), self._handle, _SYMBOLS)

    def key(self, text: str) -> bytes:
        """The sort key. It has no zero byte, and the byte 1 only between its levels."""
        return self._key(self._sort_key, text)

    def long_key(self, text: str) -> bytes:
        """Like `key`, but it can pause. ICU cannot, so it runs in a thread, which may outlast the statement."""
        found = Future[bytes]()

        def compute() -> None:
            try:
                found.set_result(self._key(_function(*_SORT_KEY, releases_gil=True), text))
            except MemoryError as error:
                found.set_exception(error)

        thread = Thread(target=compute, name="sort key", daemon=True)
        thread.start()
        while thread.is_alive():
            thread.join(TURN_S)
            pause_if_due()
        return found.result(0)

    def _key(self, sort_key: Callable[..., int], text: str) -> bytes:
        units, size = text.encode("utf-16", "surrogatepass")[2:], 4 * len(text) + 32
        while True:
            buffer = create_string_buffer(size)
            needed = sort_key(self._handle, units, len(units) // 2, buffer, size)
            if needed <= size:
                return buffer.value
            size = needed


def with_case(case: str, locale: str, text: str) -> str:
    """The text in `Lower`, `Upper` or `Title` case. Raises `ProgramLimitExceededError`."""
    change = _function(f"ucasemap_utf8To{case}", c_int, c_void_p, c_char_p, c_int, c_char_p, c_int, _STATUS)
    case_map = _checked(locale, _function("ucasemap_open", c_void_p, c_char_p, c_int, _STATUS), locale.encode(), 0)
    try:
        source = text.encode()
        size = len(source)
        while size <= MAX_ROW_BYTES:
            buffer, status = create_string_buffer(size), c_int()
            size = change(case_map, buffer, size, source, len(source), byref(status))
            if status.value != _BUFFER_OVERFLOW:
                return buffer.raw[:size].decode() if status.value <= 0 else unreachable(f"ICU fails: {status.value}")
        too_long()
    finally:
        _function("ucasemap_close", None, c_void_p)(case_map)


@cache
def locales() -> tuple[str, ...]:
    """The language tags of all locales, such as `sv` and `sr-Latn-RS`."""
    name_of = _function("uloc_getAvailable", c_char_p, c_int)
    to_tag = _function("uloc_toLanguageTag", c_int, c_char_p, c_char_p, c_int, ctypes.c_byte, _STATUS)
    buffer = create_string_buffer(_MOST_NAME_BYTES)

    def tag(number: int) -> str:
        _checked("", to_tag, name_of(number), buffer, len(buffer), 1)
        return buffer.value.decode()

    return tuple(map(tag, range(_function("uloc_countAvailable", c_int)())))


@cache
def codes(kind: str) -> frozenset[str]:
    """The ISO codes of all `Languages` or `Countries`."""
    listed = _function(f"uloc_getISO{kind}", POINTER(c_char_p))()
    return frozenset(code.decode() for code in takewhile(bool, map(listed.__getitem__, count())))
