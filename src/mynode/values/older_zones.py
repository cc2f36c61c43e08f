"""The `doubts` about time zones. f7b6e3a used the machine's files, which are still there after an upgrade."""

from __future__ import annotations

from datetime import datetime, timedelta
from io import BytesIO
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from mynode.values.doubts import Doubt, is_watched


class _ComparedZone(ZoneInfo):
    """While it is watched, it compares each answer with that of the machine's zone."""

    machines: ZoneInfo | None

    def utcoffset(self, local: datetime | None, /) -> timedelta | None:
        offset = super().utcoffset(local)
        if is_watched() and (self.machines is None or self.machines.utcoffset(local) != offset):
            raise Doubt("time zones")
        return offset

    def fromutc(self, moment: datetime, /) -> datetime:
        local, theirs = super().fromutc(moment), self.machines
        if is_watched() and (
            theirs is None or theirs.fromutc(moment.replace(tzinfo=theirs)).replace(tzinfo=self) != local
        ):
            raise Doubt("time zones")
        return local


def compared_zone(name: str, file: bytes) -> ZoneInfo:
    """The zone with this name and these rules."""
    zone = _ComparedZone.from_file(BytesIO(file), name)
    try:
        zone.machines = ZoneInfo.no_cache("Europe/Moscow" if name == "MSK" else name)
    except ZoneInfoNotFoundError, ValueError, OSError:
        zone.machines = None
    return zone
