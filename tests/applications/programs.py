"""What each program does in `make applications`: `python programs.py NAME URL`, with an empty database.

This file runs in the programs' own environment, and uses only their public interfaces.
"""

import asyncio
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import psycopg

WORKERS = 4


def together(work, count=20):
    with ThreadPoolExecutor(WORKERS) as pool:
        return list(pool.map(work, range(count)))


def value(url, sql):
    with psycopg.connect(url) as connection:
        return connection.execute(sql).fetchone()[0]


def for_sqlalchemy(url):
    return url.replace("postgresql:", "postgresql+psycopg2:")


def _migrated_django(url):
    import django
    from django.conf import settings
    from django.core.management import call_command

    parts = psycopg.conninfo.conninfo_to_dict(url)
    database = {"NAME": parts["dbname"], **{name.upper(): parts[name] for name in ("user", "host", "port")}}
    settings.configure(
        DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **database}},
        INSTALLED_APPS=[f"django.contrib.{name}" for name in ("auth", "contenttypes", "sessions")],
    )
    django.setup()
    call_command("migrate", verbosity=0)
    from django.contrib.auth.models import Group, User

    return Group, User


def django(url):
    groups, users = _migrated_django(url)
    together(lambda n: users.objects.create(username=f"u{n}").groups.add(groups.objects.get_or_create(name="all")[0]))
    assert users.objects.filter(groups__name="all").count() == 20


def failover(url):
    """Django, with all nodes in its settings. The runner kills the leader when it reads the line `kill`."""
    _, users = _migrated_django(url)
    from django.db import DatabaseError, connection

    for number in range(60):
        if number == 20:
            sys.stdout.write("kill\n")
            sys.stdout.flush()
        for _ in range(100):
            try:
                users.objects.get_or_create(username=f"u{number}")
                break
            except DatabaseError:  # Like a web server's next request, try again on a new connection.
                connection.close()
                time.sleep(0.1)
        time.sleep(0.02)
    assert users.objects.count() == 60


def alembic(url):
    import sqlalchemy as sa
    from alembic.autogenerate import compare_metadata
    from alembic.migration import MigrationContext
    from alembic.operations import Operations

    model = sa.MetaData()
    sa.Table("book", model, sa.Column("id", sa.Integer, primary_key=True), sa.Column("title", sa.String(80)))
    with sa.create_engine(for_sqlalchemy(url)).begin() as connection:
        context = MigrationContext.configure(connection)
        change = Operations(context)
        change.create_table("book", sa.Column("id", sa.Integer, primary_key=True), sa.Column("name", sa.Text))
        change.alter_column("book", "name", new_column_name="title", type_=sa.String(80))
        assert compare_metadata(context, model) == []


def sqlmodel(url):
    import sqlmodel as sm

    class Book(sm.SQLModel, table=True):
        id: int | None = sm.Field(default=None, primary_key=True)
        title: str = sm.Field(unique=True)

    engine = sm.create_engine(for_sqlalchemy(url))
    sm.SQLModel.metadata.create_all(engine)

    def add(number):
        with sm.Session(engine) as session, session.begin():
            session.add(Book(title=str(number)))

    together(add)
    assert value(url, "SELECT count(*) FROM book") == 20


def peewee(url):
    import peewee as pw
    from playhouse.db_url import connect

    class Stock(pw.Model):
        pieces = pw.IntegerField(default=0)

    database = connect(url)
    database.bind([Stock])
    database.create_tables([Stock])
    Stock.create()
    together(lambda _: database.atomic()(Stock.update(pieces=Stock.pieces + 1).execute)())
    assert Stock.get().pieces == 20


def celery(url):
    from celery import Celery
    from celery.contrib.testing.worker import start_worker

    app = Celery(broker=f"sqla+{for_sqlalchemy(url)}", backend=f"db+{for_sqlalchemy(url)}")

    @app.task(name="square")
    def square(number):
        return number**2

    results = [square.delay(number) for number in range(5)]
    with start_worker(app, perform_ping_check=False, shutdown_timeout=60):
        assert [result.get(60) for result in results] == [0, 1, 4, 9, 16]


def optuna(url):
    import optuna

    optuna.logging.set_verbosity(optuna.logging.ERROR)
    study = optuna.create_study(storage=for_sqlalchemy(url))
    study.optimize(lambda trial: trial.suggest_float("x", -1, 1) ** 2, n_trials=8, n_jobs=WORKERS)
    assert [trial.state.name for trial in study.trials] == ["COMPLETE"] * 8


def procrastinate(url):
    import procrastinate

    app, done = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=url)), []

    @app.task(name="remember")
    def remember(number):
        done.append(number)

    async def work():
        async with app.open_async():
            await app.schema_manager.apply_schema_async()
            await remember.batch_defer_async(*({"number": number} for number in range(20)))
            await app.run_worker_async(wait=False, concurrency=WORKERS, install_signal_handlers=False)

    asyncio.run(work())
    assert sorted(done) == list(range(20))


def langgraph(url):
    from langgraph.checkpoint.base import empty_checkpoint
    from langgraph.checkpoint.postgres import PostgresSaver

    with PostgresSaver.from_conn_string(url) as saver:
        saver.setup()
        thread, checkpoint = {"configurable": {"thread_id": "1", "checkpoint_ns": ""}}, empty_checkpoint()
        saver.put(thread, checkpoint, {}, {})
        assert saver.get(thread)["id"] == checkpoint["id"]


def apscheduler(url):
    from apscheduler.jobstores.sqlalchemy import SQLAlchemyJobStore
    from apscheduler.schedulers.background import BackgroundScheduler

    scheduler = BackgroundScheduler(jobstores={"default": SQLAlchemyJobStore(for_sqlalchemy(url))}, timezone="UTC")
    scheduler.start(paused=True)
    together(lambda number: scheduler.add_job("time:time", "interval", hours=1 + number, id=str(number)))
    scheduler.remove_job("0")
    assert [job.id for job in scheduler.get_jobs()] == [str(number) for number in range(1, 20)]


def yoyo(url):
    import yoyo

    Path("1.sql").write_text("CREATE TABLE book (id serial PRIMARY KEY)")
    Path("1.rollback.sql").write_text("DROP TABLE book")
    backend, migrations = yoyo.get_backend(url), yoyo.read_migrations(".")
    with backend.lock():
        backend.apply_migrations(backend.to_apply(migrations))
        assert value(url, "SELECT count(*) FROM book") == 0
        backend.rollback_migrations(backend.to_rollback(migrations))
    assert value(url, "SELECT to_regclass('book')") is None


def changes(url):
    """The consumer of logical replication in psycopg2."""
    import psycopg2.extras

    cursor = psycopg2.connect(url, connection_factory=psycopg2.extras.LogicalReplicationConnection).cursor()
    cursor.create_replication_slot("changes", output_plugin="test_decoding")
    with psycopg.connect(url) as connection:
        connection.execute("CREATE TABLE t (id int PRIMARY KEY)")
    together(lambda n: value(url, f"INSERT INTO t VALUES ({n}) RETURNING id"))
    cursor.start_replication("changes", decode=True, options={"skip-empty-xacts": "on"})
    missing = {f"table public.t: INSERT: id[integer]:{n}" for n in range(20)}

    def take(message):
        if not message.payload.startswith(("BEGIN", "COMMIT")):
            missing.remove(message.payload)
        cursor.send_feedback(flush_lsn=message.data_start)
        if not missing:
            raise psycopg2.extras.StopReplication

    with suppress(psycopg2.extras.StopReplication):
        cursor.consume_stream(take)
    assert not missing


def pg_dump(url):
    def run(*command):
        subprocess.run(command, check=True)

    create = "CREATE TABLE book (id serial PRIMARY KEY, until date DEFAULT 'infinity', flags bit(2) DEFAULT '10')"
    total = "CREATE AGGREGATE total(integer) (SFUNC = int4pl, STYPE = integer)"
    run("psql", "-Xq", url, "-c", create, "-c", total, "-c", "INSERT INTO book SELECT generate_series(1, 100)")
    run("pg_dump", "--format=custom", "--file=dump", url)
    run("pg_restore", "--clean", "--exit-on-error", "--dbname", url, "dump")
    assert value(url, "SELECT total(id) FROM book WHERE until = 'infinity' AND flags = B'10'") == 5050


if __name__ == "__main__":
    globals()[sys.argv[1]](sys.argv[2])
