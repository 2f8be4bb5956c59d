"""The example shop through the proxy, with TLS and a login.

Usage: secure_shop.py OLD NEW DIRECTORY load|audit. The load settles and ends with its input.
"""

import asyncio
import functools
import os
import sys
import time

import access
import audit
import cluster
import load
import psycopg
import shop
from psycopg.rows import dict_row
from scene import DIRECTORY, NEW, TIMEOUT, record, recorded, remembered
from temporalio.client import Client

SET_UP = shop.set_up


def secure_cluster() -> cluster.Cluster:
    addresses = {name: [f"{access.PROXY}:{access.PORTS[name]}"] for name in cluster.PROTOCOLS}
    secure = cluster.Cluster(addresses, NEW, DIRECTORY)
    secure.kafka = access.kafka_options()
    secure.sql.connect = lambda *_: psycopg.connect(access.sql_address(), autocommit=True,
                                                    row_factory=dict_row)
    secure.redis.connect = lambda *_: access.keys(decode_responses=True)
    secure.baskets.connect = lambda *_: access.keys(cluster.BASKETS_DATABASE, decode_responses=True)
    secure.etcd.connect = lambda *_: access.etcd()
    return secure


def set_up(secure: cluster.Cluster) -> None:
    """With the shop's `w=1`, a lost disk may take the last baskets with it. The standby has one node."""
    SET_UP(secure)
    if not remembered("promoted"):
        access.keys().config_set(f"database-{cluster.BASKETS_DATABASE}", "available w=2")


def say(**fields: object) -> None:
    if "service" in fields:
        record("shop", **fields)


def acknowledged(service: str) -> list[str]:
    return [it["id"] for it in recorded("shop") if it["service"] == service and it["ok"]]


Client.connect = functools.partial(Client.connect, **access.temporal_options())
if sys.argv[4] == "audit":
    cluster.TIMEOUT_SECONDS = TIMEOUT
    check = audit.Audit(secure_cluster(), acknowledged("orders"), acknowledged("baskets"))
    sys.exit(not asyncio.run(check.run()))
# The ids of a restarted shop differ from the earlier ones.
os.environ["CHAOS_SEED"] = str(int(time.time()))
cluster.TIMEOUT_SECONDS, cluster.Cluster.of_chaos = access.TIMEOUT_SECONDS, secure_cluster
shop.set_up, shop.SETTLE_SECONDS, load.say, load.watch = set_up, 5 * TIMEOUT, say, lambda _: None
# At its own pace, the worker of sagas falls behind while bulk loads use the cores.
load.ORDER_EVERY_SECONDS, load.BASKET_EVERY_SECONDS = 4.0, 0.5
asyncio.run(load.main())
