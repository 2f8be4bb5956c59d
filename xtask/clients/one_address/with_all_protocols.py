"""Every protocol through HAProxy. Then etcd, Redis, S3 and the console outlast faults there."""

import base64
import json
import sys

import redis
from all_protocols import BATCH, CLIENTS
from report import equal, holds
from scene import Scene, call, outlasts_faults


def key(mark):
    return {"key": base64.b64encode(mark.encode()).decode()}


def put_key(mark):
    call(f"http://{at['etcd']}/v3/kv/put", key(mark))
    return lambda: "kvs" in json.loads(call(f"http://{at['etcd']}/v3/kv/range", key(mark))[0])


def set_string(mark):
    cache.set(mark, "")
    return lambda: cache.exists(mark)


def put_object(mark):
    url = f"http://{at['s3']}/files/{mark}"
    call(url, mark.encode(), "PUT")
    return lambda: call(url)[0] == mark.encode()


def open_console(_mark):
    assert b"<html" in call(f"http://{at['web']}/")[0]


def audit(acknowledged):
    equal([mark for mark, is_there in acknowledged.items() if is_there and not is_there()], [])


with Scene() as scene:
    scene.start()
    at = scene.proxy.at
    results = [holds(f"{client.__name__} pass the proxy", lambda client=client: client(scene.proxy, BATCH))
               for client in CLIENTS]
    if not all(results):
        sys.exit(1)
    # It has no timeout, so only the proxy ends its wait for a silent node.
    cache = redis.Redis.from_url(f"redis://{at['redis']}", socket_timeout=None)
    outlasts_faults(scene, [put_key, set_string, put_object, open_console], audit, "redis")
