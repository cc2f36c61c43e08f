"""Backups of a tree that changes between them: read together, they must give exactly the tree's records."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, starmap
from pathlib import Path
from random import Random

import pytest

from mynode.base.errors import ConfigError, CorruptionError
from mynode.server.backup import extraction
from mynode.server.backup.chain import known_ranges, open_backups
from mynode.server.backup.encryption import file_key
from mynode.server.backup.extraction import Extraction, KnownRanges
from mynode.server.backup.format import FORMAT, MAGIC, FileEncoder, Title, encode_block, read_blocks
from mynode.storage.tree import Tree
from tests.support.examples import seeds


def write(path: Path, tree: Tree, version: int, last: Path | None, *, at_once: int = 3) -> None:
    """Write a backup of the tree, which continues `last`, as the command and the node do together."""
    base = None if last is None else title_of(last)
    title = Title("c", version, 1000 * version, path.name, base and base.id, last and last.name)
    blocks = Extraction(tree, 0 if base is None else base.version)
    with path.open("wb") as file:
        file.write(MAGIC + FORMAT + encode_block(0, title))

        def add(made: Iterator[bytes | None]) -> None:
            file.writelines(block for block in made if block is not None)

        if last is None:
            add(blocks.changed(b"", None))
        else:
            with last.open("rb") as last_file:
                ranges = list(known_ranges(read_blocks(last_file, "last")))
            for start in range(0, len(ranges), at_once):
                batch, rest = ranges[start : start + at_once], ranges[start + at_once :]
                lows, counts = zip(*batch, strict=True)
                add(blocks.compare(KnownRanges(lows, counts, rest[0][0] if rest else None)))
        add(blocks.finish())


def title_of(path: Path) -> Title:
    with path.open("rb") as file:
        title = next(read_blocks(file, path.name))
        assert isinstance(title, Title)
        return title


def changed(tree: Tree, random: Random, version: int) -> Tree:
    """The tree after random changes, most of them in one region; sometimes a whole region is removed."""
    editor = tree.edit()
    region = random.randrange(10)
    for _ in range(random.choice([0, 1, 5, 40])):
        key = b"%d%03d" % (random.choice([region, region, random.randrange(10)]), random.randrange(50))
        match random.randrange(5):
            case 0:
                editor.remove(key)
            case 1:
                editor.put(key, version, None)
            case _:
                editor.put(key, version, bytes(random.choice([1, 20, 3000])))
    if random.randrange(4) == 0:
        for number in range(50):
            editor.remove(b"%d%03d" % (region, number))
    return editor.commit()


@pytest.mark.parametrize("seed", seeds(12, soak=200))
def test_a_chain_of_backups_has_the_records_of_the_tree(
    seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(extraction, "RANGE_BYTES", 100)
    random = Random(seed)
    tree, files = Tree.empty(), list[Path]()
    for version in range(1, 8):
        tree = changed(tree, random, version)
        files.append(tmp_path / str(len(files)))
        write(files[-1], tree, version, files[-2] if len(files) > 1 else None)
        with open_backups(files) as backups:
            assert list(backups[-1].records()) == list(tree.scan(b"", None))


def test_an_unchanged_range_is_not_copied_again(tmp_path: Path) -> None:
    editor = Tree.empty().edit()
    for number in range(200):
        editor.put(b"%03d" % number, 1, bytes(1000))
    tree = editor.commit()
    first, second = tmp_path / "0", tmp_path / "1"
    write(first, tree, 1, None)
    editor = tree.edit()
    editor.put(b"100", 2, b"new")
    write(second, editor.commit(), 2, first)
    assert first.stat().st_size > 200_000
    assert second.stat().st_size < 40_000


def test_every_flipped_bit_and_every_cut_is_noticed(tmp_path: Path) -> None:
    editor = Tree.empty().edit()
    editor.put(b"a", 1, b"x")
    whole, damaged = tmp_path / "0", tmp_path / "damaged"
    write(whole, editor.commit(), 1, None)
    data = whole.read_bytes()
    wrong = [bytes(value ^ 4 if at == here else value for at, value in enumerate(data)) for here in range(len(data))]
    wrong += [data[:end] for end in range(len(data))]
    for content in [*wrong, data + b"\0"]:
        damaged.write_bytes(content)
        with pytest.raises((CorruptionError, ConfigError)), open_backups([damaged]) as backups:
            list(backups[-1].records())


def test_an_encrypted_file_shows_nothing_and_every_change_is_noticed(tmp_path: Path) -> None:
    editor = Tree.empty().edit()
    editor.put(b"a secret key", 1, b"a secret value")
    blocks, key, path = Extraction(editor.commit(), 0), b"k" * 32, tmp_path / "full"
    encoder = FileEncoder(Title("c", 1, 1000, "its id"), file_key(key, "its id"))
    made = filter(None, chain(blocks.changed(b"", None), blocks.finish()))
    data = encoder.beginning + b"".join(starmap(encoder.stored, enumerate(made, 1)))

    def read(content: bytes, key: bytes | None) -> list[bytes]:
        path.write_bytes(content)
        with open_backups([path], key) as backups:
            return [key for key, _ in backups[-1].records()]

    assert b"secret" not in data
    assert read(data, key) == [b"a secret key"]
    for other, words in ((None, "is encrypted"), (b"o" * 32, "another key")):
        with pytest.raises(ConfigError, match=words):
            read(data, other)
    wrong = [bytes(value ^ 4 if at == here else value for at, value in enumerate(data)) for here in range(len(data))]
    for content in [*wrong, *(data[:end] for end in range(len(data))), data + b"\0"]:
        with pytest.raises((CorruptionError, ConfigError)):
            read(content, key)


def test_files_that_do_not_follow_each_other_are_named(tmp_path: Path) -> None:
    files = [tmp_path / str(number) for number in range(3)]
    for number, path in enumerate(files):
        write(path, Tree.empty(), number + 1, files[number - 1] if number else None)
    full, first, second = files
    for order, message in {
        (full, second): f"{second} continues the backup 1, but {full} comes before it",
        (first, second): f"{first} continues the backup 0, but nothing comes before it",
        (full, second, first): f"{second} continues the backup 1, but {full} comes before it",
        (full, full): f"{full} is a full backup, so it must come first, and only incremental backups may follow",
        (tmp_path / "none",): f"cannot read the backup {tmp_path / 'none'}: No such file or directory",
    }.items():
        with pytest.raises(ConfigError) as caught, open_backups(order):
            pass
        assert caught.value.message == message
