"""What earlier releases have written is read, and the last release can read the tickets of this one."""

from datetime import UTC, datetime

import msgspec

from mynode.base.tape import Tape
from mynode.machine.commands import EndIdsCommand, TakeIdCommand, decode_command, encode_command
from mynode.session.tickets import Opening, Seal, Ticket, Transactional
from mynode.transactions.advisory import Carried


def test_commands_about_ids():
    older = [decode_command(msgspec.msgpack.encode(each)) for each in ([11, 2], [12, [7]])]
    assert older == [TakeIdCommand(2), EndIdsCommand((7,))]
    newer = TakeIdCommand(2, 7), EndIdsCommand((7,), 2)
    assert [msgspec.msgpack.decode(encode_command(each)) for each in newer] == [[11, 2, 7], [12, [7], 2]]
    assert tuple(decode_command(encode_command(each)) for each in newer) == newer


def test_tickets_and_openings():
    """A node of 0.5.0 refuses longer arrays than these."""
    seal, part = Seal(b""), Transactional({"a.b": "c"}, frozenset(), "schema", ("cursor",))
    ticket = Ticket(bytes(16), 1, "ada", 1, b"", committed=part, pending=part, locks=Carried(), only_locks=True)
    fields = seal.unsealed(b"T", ticket.session, seal.issued(ticket), list)
    assert (len(fields), len(fields[8]), len(fields[9])) == (18, 4, 4)
    assert seal.ticket(ticket.session, seal.issued(ticket)) == ticket
    opening = Opening(datetime(2026, 1, 1, tzinfo=UTC), "serializable", False, 1, 1, False)
    assert len(seal.unsealed(b"O", b"", seal.sealed(b"O", b"", opening), list)) == 6


def test_a_recording_in_several_pages():
    tape = Tape()
    tape.play([("n", [3]), ("n", [1, 2]), ("other", [9])])
    assert [tape.value("n", lambda: 0) for _ in range(4)] == [1, 2, 3, 0]
