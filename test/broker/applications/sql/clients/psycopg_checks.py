"""Checks psycopg 3 against the server in libpq's environment variables. The argument is a query that never ends."""

import sys
import threading
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from uuid import UUID

import psycopg
from checks import check, equal, raises
from psycopg import errors
from psycopg.types.json import Json

db = psycopg.connect(autocommit=True)


@check
def wrong_token():
    error = raises(psycopg.OperationalError, psycopg.connect, password="wrong")
    assert "FATAL" in str(error), error


@check
def session():
    assert db.pgconn.ssl_in_use
    equal((db.info.server_version, db.info.encoding), (150000, "utf-8"))
    equal(db.execute("select current_user, current_database()").fetchone(), ("User:admin", "logloom"))
    raises(errors.InvalidParameterValue, db.execute, "set datestyle = 'German'")


@check
def types():
    samples = {
        "boolean": True,
        "smallint": -7,
        "integer": 2**31 - 1,
        "bigint": -(2**63),
        "double precision": 0.1,
        "numeric(30,10)": Decimal("-12345678901234567890.0123456789"),
        "text": "it's \\ 🍵",
        "bytea": b"\x00\xff\\'",
        "date": date(1999, 12, 31),
        "time": time(23, 59, 58, 123456),
        "timestamp": datetime(1969, 7, 20, 20, 17, 40, 1),
        "timestamptz": datetime(2026, 1, 2, 3, 4, 5, 678901, timezone(timedelta(hours=-8))),
        "interval": timedelta(days=3, seconds=7, microseconds=5),
        "uuid": UUID("f81d4fae-7dec-11d0-a765-00a0c91e6bf6"),
    }
    values = tuple(samples.values())
    for placeholder, binary in ("%t", False), ("%b", True):
        query = "select " + ", ".join(f"{placeholder}::{name}" for name in [*samples, "json", "integer"])
        row = db.execute(query, [*values, Json({"a": [1]}), None], binary=binary).fetchone()
        equal(row, (*values, {"a": [1]}, None))
    # Without casts, the types are those that the driver declares.
    equal(db.execute("select " + ", ".join(["%s"] * len(values)), values).fetchone(), values)
    query = 'select count(*) from "Shop.orders" where id = any(%s) and _key = any(%s)'
    equal(db.execute(query, [[1, 2, 999], ["k1", "k2"]]).fetchone(), (2,))


@check
def prepared_statements():
    with psycopg.connect(prepare_threshold=2) as other:
        for id in range(4):
            equal(other.execute('select _key from "Shop.orders" where id = %s', [id]).fetchall(), [(f"k{id}",)])
        # Sends DEALLOCATE ALL.
        other.rollback()
        equal(other.execute("select %s + 1", [1], prepare=True).fetchone(), (2,))


@check
def batch():
    db.execute("create table py_stock (sku text primary key, n int not null default 1, price numeric(10,2))")
    cursor = db.cursor()
    insert = "insert into py_stock values (%s, %s, %s)"
    cursor.executemany(insert, [("a", 1, Decimal("1.50")), ("b", 2, None), ("c", 3, Decimal(3))])
    equal(cursor.rowcount, 3)
    raises(errors.UniqueViolation, cursor.executemany, insert, [("d", 4, None), ("a", 5, None)])
    equal(db.execute("select count(*), sum(price) from py_stock").fetchone(), (3, Decimal("4.50")))
    equal(db.execute("delete from py_stock where sku = %s returning n", ["c"]).fetchall(), [(3,)])


@check
def conflict():
    with psycopg.connect() as other:
        other.isolation_level = psycopg.IsolationLevel.SERIALIZABLE
        (n,) = other.execute("select n from py_stock where sku = 'a'").fetchone()
        db.execute("update py_stock set n = 10 where sku = 'a'")

        def write():
            other.execute("update py_stock set n = %s where sku = 'a'", [n + 1])
            other.commit()

        raises(errors.SerializationFailure, write)
        other.rollback()
        other.execute("update py_stock set n = n + 1 where sku = 'a'")
    equal(db.execute("select n from py_stock where sku = 'a'").fetchone(), (11,))


@check
def failed_transaction():
    with db.transaction(force_rollback=True):
        db.execute("insert into py_stock (sku) values ('e')")
        raises(errors.UndefinedTable, db.execute, "select * from missing")
        raises(errors.InFailedSqlTransaction, db.execute, "select 1")
    equal(db.execute("select count(*) from py_stock").fetchone(), (2,))
    with psycopg.connect() as other:
        other.read_only = True
        raises(errors.ReadOnlySqlTransaction, other.execute, "delete from py_stock")


@check
def fetch_size():
    query = 'select id from "Shop.orders" order by id'
    equal([id for (id,) in db.cursor().stream(query, size=100)], list(range(250)))


@check
def cancel():
    ended = threading.Event()

    def cancel_until_ended():
        while not ended.wait(0.2):
            db.cancel_safe(timeout=0)

    thread = threading.Thread(target=cancel_until_ended)
    thread.start()
    try:
        raises(errors.QueryCanceled, db.execute, sys.argv[1])
    finally:
        ended.set()
        thread.join()
    equal(db.execute("select 1").fetchone(), (1,))


@check
def browse():
    query = """select column_name, data_type, is_nullable, column_default from information_schema.columns
        where table_name = %s order by ordinal_position"""
    expected = [("sku", "text", "NO", None), ("n", "integer", "NO", "1"), ("price", "numeric", "YES", None)]
    equal(db.execute(query, ["py_stock"]).fetchall(), expected)
