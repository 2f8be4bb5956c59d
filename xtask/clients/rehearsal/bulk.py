"""3 GB in a table, a topic, a bucket and a cache. Each value follows from its number.

Filling continues where an interrupted run has ended.
"""

import hashlib
from concurrent.futures import ThreadPoolExecutor

import access
from confluent_kafka import Producer
from report import equal
from scene import TIMEOUT, figure, scaled, timed

ROWS, ROW_BYTES, ROWS_AT_ONCE = scaled(700_000), 1_000, 20_000
KINDS = 1_000
RECORDS, RECORD_BYTES, RECORDS_AT_ONCE = scaled(100_000), 10_000, 500
OBJECTS, OBJECT_BYTES = scaled(200), 5_000_000
CACHE_DATABASE, CACHE_MIB = 1, scaled(300)
# Three times what the cache holds.
CACHED, CACHED_BYTES, CACHED_AT_ONCE = scaled(90_000), 10_000, 50


def value(number: int, size: int) -> bytes:
    """It begins with its number, and cannot be compressed."""
    start = number.to_bytes(8)
    return start + hashlib.shake_128(start).digest(size - len(start))


def batches(numbers: range | list[int], size: int) -> list[range | list[int]]:
    return [numbers[first:first + size] for first in range(0, len(numbers), size)]


def fill_table() -> None:
    access.ask("create table if not exists events (id int primary key, kind int, content bytea)")
    ((stored,),) = access.ask("select count(*) from events")
    with timed(f"{ROWS - stored} rows"), access.sql() as sql:
        for batch in batches(range(stored, ROWS), ROWS_AT_ONCE):
            with sql.cursor().copy("copy events from stdin") as copy:
                for number in batch:
                    copy.write_row((number, number % KINDS, value(number, ROW_BYTES)))


def record_numbers() -> list[int]:
    numbers = []
    for found in access.topic_values("bulk"):
        numbers.append(int.from_bytes(found[:8]))
        assert found == value(numbers[-1], RECORD_BYTES), f"record {numbers[-1]} differs"
    return sorted(numbers)


def fill_topic() -> None:
    access.create_topic("bulk")
    due, errors = sorted(set(range(RECORDS)) - set(record_numbers())), set()
    producer = Producer(access.kafka_options() | {"enable.idempotence": True})
    with timed(f"{len(due)} records"):
        for batch in batches(due, RECORDS_AT_ONCE):
            for number in batch:
                producer.produce("bulk", value(number, RECORD_BYTES), partition=number % 3,
                                 on_delivery=lambda error, _: errors.add(error))
            equal((producer.flush(TIMEOUT), errors), (0, {None}))


def fill_bucket() -> None:
    s3 = access.s3(timeout=TIMEOUT)
    if all(bucket["Name"] != "bulk" for bucket in s3.list_buckets()["Buckets"]):
        s3.create_bucket(Bucket="bulk")
    stored = s3.list_objects_v2(Bucket="bulk")["KeyCount"]
    with timed(f"{OBJECTS - stored} objects"):
        for number in range(stored, OBJECTS):
            s3.put_object(Bucket="bulk", Key=str(number), Body=value(number, OBJECT_BYTES))


def fill_cache() -> None:
    access.quorate("budget", "set", f"database:{CACHE_DATABASE}", f"{CACHE_MIB}MiB",
                   "--evict", "allkeys-lru")
    pipeline = access.keys(CACHE_DATABASE, socket_timeout=TIMEOUT).pipeline(transaction=False)
    with timed(f"{CACHED} cached values"):
        for batch in batches(range(CACHED), CACHED_AT_ONCE):
            for number in batch:
                pipeline.set(str(number), value(number, CACHED_BYTES))
            pipeline.execute()


def fill() -> None:
    """All services at once."""
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda one: one(), (fill_table, fill_topic, fill_bucket, fill_cache)))


def audit() -> None:
    with access.sql() as sql:
        rows = sql.cursor(binary=True).stream("select * from events order by id")
        for number, row in zip(range(ROWS), rows, strict=True):
            assert row == (number, number % KINDS, value(number, ROW_BYTES)), f"row {number} differs"
    equal(access.ask("select count(*) from events where kind = 7"), [(len(range(7, ROWS, KINDS)),)])
    assert record_numbers() == list(range(RECORDS)), "records are lost or duplicated"
    s3 = access.s3(timeout=TIMEOUT)
    for number in range(OBJECTS):
        found = s3.get_object(Bucket="bulk", Key=str(number))["Body"].read()
        assert found == value(number, OBJECT_BYTES), f"object {number} differs"
    cache, kept = access.keys(CACHE_DATABASE), 0
    for batch in batches(range(CACHED), CACHED_AT_ONCE):
        for number, found in zip(batch, cache.mget(map(str, batch)), strict=True):
            assert found in (None, value(number, CACHED_BYTES)), f"cached value {number} differs"
            kept += len(found or b"")
    figure(f"the bulk data is whole, and the cache holds {kept >> 20} of {CACHE_MIB} MiB")
    assert CACHE_MIB << 19 < kept <= CACHE_MIB << 20, "the cache does not keep to its budget"


def delete() -> None:
    if "bulk" in access.quorate("topics", "list").split():
        access.quorate("topics", "delete", "bulk")
    access.keys(CACHE_DATABASE, socket_timeout=TIMEOUT).flushdb()
    objects = [{"Key": str(number)} for number in range(OBJECTS)]
    access.s3(timeout=TIMEOUT).delete_objects(Bucket="bulk", Delete={"Objects": objects})
    access.ask("delete from events where id % 100 > 0")
