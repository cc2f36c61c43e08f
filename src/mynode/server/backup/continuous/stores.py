"""The places that `backup_url` can name. All calls block, and raise `StoreError`."""

from __future__ import annotations

import fcntl
import os
import re
import secrets
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any, Final, Protocol
lazy from urllib.request import url2pathname

lazy import obstore
lazy from obstore.exceptions import BaseError, PreconditionError
lazy from obstore.store import S3Store

from mynode.base.backup_urls import check_backup_url
from mynode.base.disk import durable
from mynode.base.errors import ConfigError, StoreError

DATA: Final = "data"
"""The folder of all files but the manifest."""
_VARIABLES: Final = (
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AWS_REGION",
    "AWS_DEFAULT_REGION",
    "AWS_ENDPOINT_URL",
)
_OF_ONE_REQUEST: Final = re.compile(r" in [\d.]+[nµm]?s\b|(?<=</Message>).*")
"""Its duration and the details of its answer, in which S3 may repeat a session token."""


class Store(Protocol):
    """Named files, each of which is written whole or not at all, and is durable when the call returns."""

    url: str

    def get(self, name: str) -> bytes | None:
        """The content; None if there is no such file."""
        ...

    def put(self, name: str, content: bytes) -> None:
        """Create a file in `DATA`."""
        ...

    def swap(self, name: str, old: bytes | None, new: bytes) -> None:
        """Replace a file in one step. Fails if its content is not `old`, where None stands for no file."""
        ...

    def swaps_atomically(self) -> bool:
        """If not, a `swap` that was delayed can overwrite a later one. Finding out may write a file in `DATA`."""
        ...

    def names(self) -> list[str]:
        """Those of the files in `DATA`."""
        ...

    def delete(self, names: Sequence[str]) -> None:
        """Remove those of these files that exist."""
        ...


def open_store(url: str, options: Mapping[str, str] | None = None) -> Store:
    """This asks the store nothing yet. The `options_of_environment` can be given instead. Raises `ConfigError`."""
    check_backup_url(url)
    return Directory(url) if url.startswith("file:") else Bucket(url, options or {})


def options_of_environment() -> dict[str, str]:
    """The server and the credentials of a `Bucket`, so that other machines can use them."""
    return {name.lower(): value for name in _VARIABLES if (value := os.environ.get(name))}


def changed_options(old: Mapping[str, str], new: Mapping[str, str]) -> dict[str, str]:
    """The `old` options with the `new` ones. A session's token ends with its access key."""
    ended = "aws_session_token" if "aws_access_key_id" in new else None
    return {name: value for name, value in old.items() if name != ended} | dict(new)


def changed_meanwhile(store: Store, name: str) -> StoreError:
    """The error of `Store.swap`."""
    return StoreError(f"{store.url}/{name} was changed by somebody else")


class Directory:
    """A `Store` in the file system. Only its owner can read it.

    Only a `swap` creates directories, and only if it finds what it expects. So after a mount has gone away, a writer
    fails instead of writing to the disk below.
    """

    def __init__(self, url: str) -> None:
        self.url = url.rstrip("/")
        self._path = Path(url2pathname(url, require_scheme=True))
        self._drafts: set[Path] = set()
        """Those that other threads are writing."""

    @contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise StoreError(f"cannot use {self.url}: {error.strerror}") from error

    def get(self, name: str) -> bytes | None:
        """See `Store`."""
        with self._explained():
            try:
                return (self._path / name).read_bytes()
            except FileNotFoundError:
                return None

    def put(self, name: str, content: bytes) -> None:
        """See `Store`."""
        with self._explained(), self._draft(content) as draft:
            draft.replace(self._path / name)
            durable.sync_path(self._path / DATA)

    def swap(self, name: str, old: bytes | None, new: bytes) -> None:
        """See `Store`. The lock is held only for the rename, because its holder may be paused."""
        if self.get(name) != old:
            raise changed_meanwhile(self, name)
        with self._explained():
            durable.make_directory(self._path / DATA, 0o700)
        with self._explained(), self._draft(new) as draft:
            with (self._path / "lock").open("a") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                if self.get(name) != old:
                    raise changed_meanwhile(self, name)
                draft.replace(self._path / name)
            durable.sync_path(self._path)

    def swaps_atomically(self) -> bool:
        """See `Store`."""
        return True

    @contextmanager
    def _draft(self, content: bytes) -> Iterator[Path]:
        """A synced file. It is named like one of generation 0, so a sweep removes what a crash has left."""
        draft = self._path / DATA / f"0-{secrets.token_hex(8)}-0"
        self._drafts.add(draft)
        try:
            draft.touch(0o600)
            draft.write_bytes(content)
            durable.sync_path(draft)
            yield draft
        finally:
            self._drafts.remove(draft)
            draft.unlink(missing_ok=True)

    def names(self) -> list[str]:
        """See `Store`."""
        with self._explained():
            return [f"{DATA}/{path.name}" for path in (self._path / DATA).iterdir() if path not in self._drafts]

    def delete(self, names: Sequence[str]) -> None:
        """See `Store`."""
        with self._explained():
            for name in names:
                (self._path / name).unlink(missing_ok=True)


class Bucket:
    """A `Store` with the API of S3. Endpoint, region and credentials are options, or come from the environment."""

    def __init__(self, url: str, options: Mapping[str, str]) -> None:
        self.url = url.rstrip("/")
        config: Any = dict(options)  # Its type names each key.
        try:
            self._store = S3Store.from_url(
                self.url,
                config=config,
                client_options={
                    "allow_http": True,
                    "timeout": timedelta(minutes=2),
                },  # HTTP only if the endpoint says so
                retry_config={"max_retries": 5, "retry_timeout": timedelta(seconds=30)},
            )
        except (BaseError, ValueError) as error:
            raise ConfigError(f"cannot use {self.url}: {_first_line(error)}") from error

    @contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except (BaseError, OSError, NotImplementedError, ValueError) as error:
            raise StoreError(f"cannot use {self.url}: {_first_line(error)}") from error
        except BaseException as error:
            if type(error).__name__ != "PanicException":  # The class of Rust's panics cannot be imported.
                raise
            raise StoreError(
                f"cannot make a request to {self.url}: {_first_line(error)}",
                hint="AWS_ENDPOINT_URL must begin with https:// or http://. No AWS_ variable may have a line break.",
            ) from error

    def get(self, name: str) -> bytes | None:
        """See `Store`."""
        with self._explained():
            return self._get(name)[0]

    def _get(self, name: str) -> tuple[bytes | None, str | None]:
        try:
            found = obstore.get(self._store, name)
        except FileNotFoundError as error:
            if "<Code>NoSuchBucket</Code>" in str(error):
                raise StoreError(f"cannot use {self.url}: the bucket does not exist") from error
            return None, None
        tag = found.meta["e_tag"]
        return found.bytes().to_bytes(), tag

    def put(self, name: str, content: bytes) -> None:
        """See `Store`. An upload in parts could leave some behind, which no listing shows."""
        with self._explained():
            obstore.put(self._store, name, content, use_multipart=False)

    def swap(self, name: str, old: bytes | None, new: bytes) -> None:
        """See `Store`."""
        with self._explained():
            found, tag = self._get(name)
            if found != old:
                raise changed_meanwhile(self, name)
            obstore.put(self._store, name, new, mode="create" if old is None else {"e_tag": tag}, use_multipart=False)

    def swaps_atomically(self) -> bool:
        """See `Store`. Some servers ignore `If-Match`. A sweep removes the file that they then accept."""
        with self._explained():
            try:
                obstore.put(self._store, f"{DATA}/0-0-0", b"", mode={"e_tag": '"none"'}, use_multipart=False)
            except PreconditionError, FileNotFoundError:
                return True
            return False

    def names(self) -> list[str]:
        """See `Store`."""
        with self._explained():
            return [file["path"] for page in obstore.list(self._store, DATA, chunk_size=1000) for file in page]

    def delete(self, names: Sequence[str]) -> None:
        """See `Store`."""
        with self._explained():
            obstore.delete(self._store, list(names))


def _first_line(error: BaseException) -> str:
    """The same failure has the same text, so it is logged once."""
    return _OF_ONE_REQUEST.sub("", str(error).partition("\n\n")[0].replace("\n", " "))
