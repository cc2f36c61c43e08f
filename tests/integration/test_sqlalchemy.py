"""SQLAlchemy against a node: its ORM as applications use it. `make clients` runs its own test suite."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest
import sqlalchemy as sa
from sqlalchemy.dialects.postgresql import insert
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, relationship, selectinload

from tests.support.postgres_clients import in_thread, postgres_node


class Base(DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "author"

    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(sa.String(40), unique=True)
    born: Mapped[datetime | None] = mapped_column(sa.DateTime(timezone=True))
    books: Mapped[list[Book]] = relationship(back_populates="author", cascade="all, delete-orphan")


class Book(Base):
    __tablename__ = "book"
    __table_args__ = (sa.CheckConstraint("price >= 0", name="price_check"), sa.Index("by_title", "title"))

    id: Mapped[int] = mapped_column(primary_key=True)
    title: Mapped[str]
    price: Mapped[float] = mapped_column(server_default="9.5")
    words: Mapped[list[str] | None] = mapped_column(sa.ARRAY(sa.Text))
    author_id: Mapped[int] = mapped_column(sa.ForeignKey("author.id"))
    author: Mapped[Author] = relationship(back_populates="books")


@pytest.fixture
async def url(tmp_path: Path) -> AsyncIterator[str]:
    async with postgres_node(tmp_path / "data") as address:
        yield address.replace("postgresql:", "postgresql+psycopg:", 1)


@contextmanager
def tables(url: str) -> Iterator[sa.Engine]:
    engine = sa.create_engine(url)
    Base.metadata.create_all(engine)
    try:
        yield engine
    finally:
        engine.dispose()


async def test_an_orm_program(url: str) -> None:
    born = datetime(1815, 12, 10, tzinfo=UTC)

    def work() -> None:
        with tables(url) as engine, Session(engine) as session:
            ada = Author(name="ada", born=born, books=[Book(title="Notes", words=["a", "b"]), Book(title="Letters")])
            session.add_all([ada, Author(name="grace")])
            session.commit()

            found = session.scalars(sa.select(Author).options(selectinload(Author.books)).order_by(Author.name)).all()
            assert [(one.name, [book.title for book in one.books]) for one in found] == [
                ("ada", ["Notes", "Letters"]),
                ("grace", []),
            ]
            assert (found[0].born, found[0].books[0].price, found[0].books[0].words) == (born, 9.5, ["a", "b"])

            found[0].books.pop()
            found[1].name = "hopper"
            session.commit()
            joined = sa.select(Author.name, sa.func.count(Book.id)).outerjoin(Book).group_by(Author.name)
            assert sorted(map(tuple, session.execute(joined))) == [("ada", 1), ("hopper", 0)]

            session.delete(ada)
            session.commit()
            assert session.scalar(sa.select(sa.func.count()).select_from(Book)) == 0

    await in_thread(work)


async def test_many_rows_upserts_and_errors(url: str) -> None:
    def work() -> None:
        with tables(url) as engine, Session(engine) as session:
            ids = session.scalars(
                sa.insert(Author).returning(Author.id, sort_by_parameter_order=True),
                [{"name": f"author {number}"} for number in range(2_500)],
            ).all()
            assert list(ids) == sorted(ids)
            assert len(ids) == 2_500

            upsert = insert(Author).values(name="author 7", born=datetime(2000, 1, 1, tzinfo=UTC))
            upsert = upsert.on_conflict_do_update(index_elements=["name"], set_={"born": upsert.excluded.born})
            assert session.scalar(upsert.returning(Author.id)) == ids[7]
            session.commit()

            with pytest.raises(sa.exc.IntegrityError, match="author_name_key"), session.begin_nested():
                session.add(Author(name="author 7"))
            assert session.scalar(sa.select(sa.func.count(Author.born))) == 1

    await in_thread(work)


async def test_the_schema_is_reflected(url: str) -> None:
    def work() -> None:
        with tables(url) as engine:
            reflected = sa.MetaData()
            reflected.reflect(engine)
            book = reflected.tables["book"]
            assert [column.name for column in book.columns] == [column.name for column in Book.__table__.columns]
            assert [str(column.type) for column in book.columns] == [
                "INTEGER",
                "VARCHAR",
                "DOUBLE PRECISION",
                "ARRAY",
                "INTEGER",
            ]
            assert {key.target_fullname for key in book.foreign_keys} == {"author.id"}
            assert [index.name for index in book.indexes] == ["by_title"]
            (check,) = sa.inspect(engine).get_check_constraints("book")
            assert (check["name"], check["sqltext"]) == ("price_check", "price >= 0::double precision")

    await in_thread(work)


async def test_with_asyncio(url: str) -> None:
    async def work() -> list[tuple[int, str]]:
        engine = create_async_engine(url.replace("psycopg", "asyncpg"), pool_pre_ping=True)
        async with engine.begin() as connection:
            await connection.run_sync(Base.metadata.create_all)
            await connection.execute(sa.insert(Author), [{"name": "ada"}, {"name": "grace"}])
        async with engine.connect() as connection:  # the same one, which the pool tries with an empty statement
            found = await connection.execute(sa.select(Author.id, Author.name).where(Author.name.in_(["ada", "x"])))
        await engine.dispose()
        return [tuple(row) for row in found]

    assert await in_thread(lambda: asyncio.run(work())) == [(1, "ada")]
