"""Checks asyncpg, psycopg2, SQLAlchemy and pandas against the server in libpq's environment variables."""

import asyncio
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from uuid import UUID

import asyncpg
import pandas
import psycopg2
import sqlalchemy as sa
from checks import check, equal, raises

BYTES = bytes(range(256))
SOLD = datetime(2026, 1, 2, 3, 4, 5, 6, timezone.utc)
ENGINES = [sa.create_engine(url) for url in ["postgresql://", "postgresql+psycopg2://"]]


@check
def asyncpg_pool():
    async def run():
        async with asyncpg.create_pool(min_size=2, max_size=2) as pool:
            await pool.execute(
                "create table parts (id int primary key, n smallint, price numeric(8,2), photo bytea, "
                "sold timestamptz, day date, code uuid, sizes int[], scans bytea[])"
            )
            row = (1, 2, Decimal("1.25"), BYTES, SOLD, date(2026, 1, 2), UUID(int=7))
            insert = "insert into parts values ($1, $2, $3, $4, $5, $6, $7, $8, $9)"
            await pool.executemany(insert, [(*row, [3, None], [BYTES]), (2, *[None] * 8)])
            select = "select id, n, price, photo, sold, day, code, sizes[1], scans[1] from parts where id = any($1)"
            equal([tuple(each) for each in await pool.fetch(select, [1, 3])], [(*row, 3, BYTES)])
            async with pool.acquire() as db, db.transaction():
                update = (
                    "update parts set n = n + $1, price = price * $2, photo = photo || $3, sold = sold + $4, "
                    "day = day + $5 where code = any($6) returning n, price, photo, sold, day"
                )
                updated = await db.fetchrow(update, 1, Decimal(2), b"\0", timedelta(hours=1), 1, [UUID(int=7)])
                equal(tuple(updated), (3, Decimal("2.5"), BYTES + b"\0", SOLD + timedelta(hours=1), date(2026, 1, 3)))
                equal([each["id"] async for each in db.cursor("select id from parts order by 1", prefetch=1)], [1, 2])

    asyncio.run(run())


@check
def psycopg2_values():
    with psycopg2.connect() as db, db.cursor() as cursor:
        cursor.execute("create table scans (id int, data bytea default '\\x0001', name text, pages bytea[])")
        cursor.execute("insert into scans values (%s, %s, %s, %s)", (1, BYTES, "a_b\\x41é", [BYTES, b""]))
        cursor.execute("insert into scans (id, name) values (2, 'axb')")
        cursor.execute("select data, name, pages[1] from scans where name like %s and id = any(%s)", ("a\\_%", [1, 2]))
        equal([(bytes(a), b, bytes(c)) for a, b, c in cursor], [(BYTES, "a_b\\x41é", BYTES)])
        cursor.execute("select id from scans where data = %s or id = any(%s)", (b"\0\1", []))
        equal(cursor.fetchall(), [(2,)])


@check
def sqlalchemy_reflection():
    for engine in ENGINES:
        declared = sa.Table(
            "Items",
            sa.MetaData(),
            sa.Column("sku", sa.Text, primary_key=True),
            sa.Column("n", sa.Integer, nullable=False, server_default="1"),
            sa.Column("weight", sa.Float),
            sa.Column("price", sa.Numeric(10, 2)),
            sa.Column("photo", sa.LargeBinary),
            sa.Column("sold", sa.DateTime(timezone=True)),
        )
        declared.metadata.create_all(engine)
        metadata = sa.MetaData()
        metadata.reflect(engine)
        items = metadata.tables["Items"]
        equal(
            [(each.name, str(each.type), each.primary_key, each.nullable) for each in items.c],
            [
                ("sku", "TEXT", True, False),
                ("n", "INTEGER", False, False),
                ("weight", "DOUBLE PRECISION", False, True),
                ("price", "NUMERIC(10, 2)", False, True),
                ("photo", "BYTEA", False, True),
                ("sold", "TIMESTAMP", False, True),
            ],
        )
        equal(metadata.tables["Shop.orders"].c.keys()[:2], ["id", "item"])
        raises(sa.exc.NoSuchTableError, sa.Table, "missing", metadata, autoload_with=engine)
        values = {"weight": 1234567.89, "price": Decimal("0.10"), "photo": BYTES, "sold": SOLD}
        with engine.begin() as db:
            db.execute(items.insert().returning(items.c.sku), [{"sku": sku, **values} for sku in ["a_", "ab"]])
            db.execute(items.update().where(items.c.sku.in_(["a_"])).values(n=items.c.n + 1))
            query = sa.select(items).where(items.c.sku.startswith("a_", autoescape=True)).with_for_update()
            equal(db.execute(query).all(), [("a_", 2, *values.values())])
        declared.metadata.drop_all(engine)
        assert not sa.inspect(engine).has_table("Items")


@check
def pandas_frames():
    frame = pandas.DataFrame(
        {
            "n": [1, 2**40],
            "x": [1234567.89, None],
            "name": ["it's", "\\x41"],
            "is new": [True, False],
            "sold": pandas.to_datetime([SOLD, SOLD]),
        }
    )
    for engine in ENGINES:
        frame.head(1).to_sql("frames", engine, if_exists="replace")
        frame.to_sql("frames", engine, if_exists="replace")
        stored = pandas.read_sql("frames", engine, index_col="index")
        pandas.testing.assert_frame_equal(stored, frame, check_names=False)
        frame.to_sql("frames", engine, if_exists="append", method="multi")
        counts = pandas.read_sql("select count(*) as n from frames where n > %(n)s", engine, params={"n": 1})
        equal(counts["n"].tolist(), [2])
        equal(len(pandas.read_sql_table("Shop.orders", engine)), 250)
