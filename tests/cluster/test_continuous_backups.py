"""The continuous backup with a real S3 server and real processes; the last test follows docs/backups.md."""

import re
import shlex
import shutil
import tomllib
from contextlib import aclosing
from itertools import chain, repeat
from pathlib import Path

import pytest
import trio
from trio_util import periodic

import mynode.trio
from mynode.base.disk import durable
from mynode.base.errors import ConfigError, StoreError
from mynode.server.backup.continuous.stores import open_store
from tests.cluster.test_backups import addresses, id_of
from tests.support import object_store as s3
from tests.support.forked_nodes import real_cluster, run_mynode

pytestmark = [pytest.mark.cluster, pytest.mark.skipif(shutil.which("rclone") is None, reason="rclone is not installed")]
PAGE = (Path(__file__).parents[2] / "docs" / "backups.md").read_text("utf-8")


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    directory = tmp_path_factory.mktemp("s3")
    (many := directory / "acme-backups" / "many" / "data").mkdir(parents=True)
    for number in range(1_010):
        (many / f"1-a-{number}").touch()
    with s3.object_store(directory) as relay:
        yield relay


@pytest.fixture
def relay(server, monkeypatch):
    for name, value in server.environment.items():
        monkeypatch.setenv(name, value)
    server.fault, server.requests = lambda _: None, []
    return server


@pytest.mark.parametrize("url", ["s3://acme-backups/some prefix", "file://{}/some%20folder"])
def test_what_a_store_does(relay, url, tmp_path):
    store = open_store(url.format(tmp_path))
    assert store.get("manifest") is None
    store.swap("manifest", None, b"first")
    store.swap("manifest", b"first", b"second")
    for outdated in (None, b"first"):
        with pytest.raises(StoreError, match="changed by somebody else"):
            store.swap("manifest", outdated, b"third")
    for name in ("data/1", "data/2"):
        store.put(name, name.encode())
    store.delete(["data/1", "data/3"])
    assert (store.get("manifest"), store.names(), store.get("data/2")) == (b"second", ["data/2"], b"data/2")


def test_a_bucket_finds_out_whether_its_server_checks_conditions(relay):
    store = open_store("s3://acme-backups/probed")
    assert not store.swaps_atomically(), "rclone ignores If-Match"
    for fault in (s3.PRECONDITION_FAILED, (404, "NoSuchKey")):
        relay.fault = {"PUT": fault}.get
        assert store.swaps_atomically()


def test_a_bucket_on_a_bad_day(relay):
    store = open_store("s3://acme-backups/many")
    assert len(set(store.names())) == 1_010
    assert any("continuation-token" in path for _, path, _ in relay.requests)
    faults = chain([s3.SLOW_DOWN, s3.INTERNAL_ERROR, 0.2], repeat(None))
    relay.fault = lambda _: next(faults)
    store.swap("manifest", None, b"first")
    assert relay.requests[-1][2]["if-none-match"] == "*"
    for fault in (s3.PRECONDITION_FAILED, s3.ACCESS_DENIED):
        relay.fault = {"PUT": fault}.get
        with pytest.raises(StoreError, match=fault[1]):
            store.swap("manifest", b"first", b"second")
        assert "if-match" in relay.requests[-1][2]
    assert store.get("manifest") == b"first"
    relay.fault = lambda _: (400, "InvalidToken</Code><Message>bad</Message><Token-0>sesame</Token-0><Code>")
    with pytest.raises(StoreError, match=r"/manifest - .*InvalidToken.*bad</Message>$"):
        store.get("manifest")


@pytest.mark.parametrize(
    ("name", "value"),
    [("AWS_ACCESS_KEY_ID", "tester\n"), ("AWS_ENDPOINT_URL", "127.0.0.1:{}"), ("AWS_CONDITIONAL_PUT", "disabled")],
)
def test_a_mistake_in_the_environment_does_not_end_the_node(relay, monkeypatch, name, value):
    monkeypatch.setenv(name, value.format(relay.server_port))
    with pytest.raises(StoreError):
        open_store("s3://acme-backups/mistake").swap("manifest", None, b"first")


def test_a_sweep_does_not_see_the_file_that_is_being_written(tmp_path, monkeypatch):
    store, seen = open_store(tmp_path.as_uri()), set()
    store.swap("manifest", None, b"")
    store.put("data/1", b"")
    monkeypatch.setattr(durable, "sync_path", lambda _: seen.update(store.names()))
    store.put("data/2", b"")
    assert seen == {"data/1", "data/2"}


@pytest.mark.parametrize("below", ["", "/production"])
def test_nothing_is_written_into_an_empty_mount_point(tmp_path, below):
    store = open_store((mount := tmp_path / "mount").as_uri() + below)
    store.swap("manifest", None, b"first")
    mount.rename(tmp_path / "away")
    mount.mkdir()
    with pytest.raises(StoreError):
        store.put("data/1", b"")
    with pytest.raises(StoreError):
        store.swap("manifest", b"first", b"second")
    assert list(mount.iterdir()) == []


def test_a_missing_bucket_is_not_a_missing_file(relay):
    with pytest.raises(StoreError, match="the bucket does not exist"):
        open_store("s3://misspelled/production").get("manifest")


@pytest.mark.parametrize(
    "url",
    [
        *("/backups", "file://backups", "s3://ada:secret@bucket", "ftp://host/backups", "s3:///prefix"),
        *("s3://bucket:9000/prefix", "s3://bucket/a?region=b", "s3://bucket/a#b", "file:///a?b", "file:///a#b"),
    ],
)
def test_other_urls_are_refused_without_being_repeated(url):
    with pytest.raises(ConfigError, match=r"^the URL of a backup must be s3://bucket/prefix or file:///path$"):
        open_store(url)


async def test_the_page(relay, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    page = PAGE.replace("/etc/mynode", str(tmp_path))
    await trio.run_process(re.findall(r"\$ (openssl .*)", page)[0], shell=True)
    settings = tomllib.loads(re.findall(r"```toml\n(.*?)```", page, re.DOTALL)[0])
    (old := tmp_path / "old").mkdir()

    async def run(command, *more):
        code, said = await run_mynode(*shlex.split(command), *more)
        assert code == 0, said
        return said

    async def until_status(cluster, words):
        with trio.fail_after(60):
            async with aclosing(periodic(0.3)) as turns:
                async for _ in turns:
                    if words in (await run_mynode("status", addresses(cluster)))[1]:
                        break

    async with real_cluster(old, nodes=3, settings=settings, cluster_id="production") as cluster:
        monkeypatch.setenv("MYNODE_CLUSTER_TOKEN_FILE", str(cluster.plan.token_file))
        page = page.replace("db1.example.com:9601", addresses(cluster))
        listing, verify, restore, _, *files = re.findall(r"\$ mynode (.*)", page)
        async with mynode.trio.connect(addresses(cluster)) as client:
            await client.execute("CREATE TABLE t AS SELECT n, 'a secret' AS v FROM generate_series(1, 100) n")
            await until_status(cluster, "backup: up to date")
            before = (await client.execute("SELECT now()::text")).rows[0][0]
            relay.fault = {"PUT": s3.ACCESS_DENIED}.get
            await cluster.kill(await cluster.wait_for_leader())
            await client.execute("DELETE FROM t WHERE n > 60")
            await until_status(cluster, "AccessDenied")
            relay.fault = lambda _: 0.02
            await until_status(cluster, "backup: up to date")
        for command in files:
            await run(command)
        await cluster.kill()

    assert re.fullmatch(r'cluster "production": \d+ files, 0.0 MiB\nfrom 20.* to 20.*\n', await run(listing))
    assert "all files are intact" in await run(verify)
    await run(restore.replace("--nodes 3", "--nodes 1"))
    await run(restore.replace("restored --nodes 3", "earlier --nodes 1"), "--at", before)
    for name, count in (("earlier", 100), ("restored", 60)):
        directory = tmp_path / name
        async with real_cluster(directory, nodes=1, settings=settings, cluster_id=id_of(directory)) as cluster:
            async with mynode.trio.connect(addresses(cluster)) as client:
                assert (await client.execute("SELECT count(*) FROM t", timeout=60)).rows == [(count,)]
            monkeypatch.delenv("MYNODE_CLUSTER_TOKEN_FILE", raising=False)
            await until_status(cluster, 'has the backup of another cluster, "production"')
