"""Django's sessions and cache on an available database, at both sides of a cut.

Usage: django_site.py QUORATE DIRECTORY FIRST_PORT
"""

import signal
import sys

import django
import redis
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import caches
from report import equal, run
from scene import DATABASE, Scene, eventually

SIDES = ("n1", "n3")


def session(side: str, key: str | None = None) -> SessionStore:
    settings.SESSION_CACHE_ALIAS = side
    return SessionStore(key)


def log_in(side: str, user: str) -> str:
    new = session(side)
    new["user"] = user
    new.save()
    new.cycle_key()
    new.save()
    return new.session_key


def sessions_need_the_choice_of_conditions() -> None:
    try:
        log_in("n1", "ann")
    except redis.ResponseError as refusal:
        assert "conditions=local" in str(refusal), refusal
    else:
        raise AssertionError("a condition is taken without the choice")
    scene.keys(scene.nodes[0]).config_set(f"database-{DATABASE}", "available w=1 conditions=local")
    for node in scene.nodes:
        eventually(lambda node=node: takes_conditions(node), True, "a node does not hear of it")


def takes_conditions(node) -> bool:
    try:
        return scene.keys(node).set("nothing", 1, xx=True) is None
    except redis.ResponseError:
        return False


def sessions_and_the_cache_work_at_both_sides_of_a_cut() -> None:
    old = log_in("n1", "old")
    caches["n1"].set("visits", 0)
    eventually(lambda: (session("n3", old).get("user"), caches["n3"].get("visits")), ("old", 0),
               "they do not arrive")
    scene.cut_off(scene.nodes[2])
    keys = {side: log_in(side, side) for side in SIDES}
    for side in SIDES:
        cache, own = caches[side], session(side, keys[side])
        own["cart"] = [side]
        own.save()
        equal([cache.add("both", side), cache.add("both", "again"), cache.incr("visits")],
              [True, False, 1])
        equal(cache.get_or_set(f"page-{side}", side), side)
        cache.set_many({f"a-{side}": 1, f"b-{side}": 2}, 600)
        equal([cache.touch(f"a-{side}", None), cache.delete(f"b-{side}")], [True, True])
    session("n3", old).flush()
    equal([session("n1", old).get("user"), session("n1", keys["n3"]).get("user")], ["old", None])
    scene.heal(scene.nodes[2])
    for side in SIDES:
        def shown(side: str = side) -> list:
            carts = [session(side, key).get("cart") for key in (*keys.values(), old)]
            return [carts, caches[side].get_many(["both", "visits", "a-n1", "b-n3"])]
        eventually(shown, [[["n1"], ["n3"], None], {"both": "n3", "visits": 2, "a-n1": 1}],
                   "the sides do not merge")


def a_quorum_view_sets_deadlines() -> None:
    scene.keys(scene.nodes[0]).config_set("database-9", f"view-of {DATABASE} w=quorum r=quorum")
    first, second = (redis.Redis.from_url(f"redis://{node.at['redis']}/9") for node in scene.nodes[:2])
    first.set("code", 1, ex=600)
    assert 0 < second.ttl("code") <= 600
    assert second.pexpire("code", 300)
    eventually(lambda: second.get("code"), None, "the key does not expire")
    equal(first.get("code"), None)


signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
with Scene(sys.argv[1], sys.argv[2], int(sys.argv[3]), 3) as scene:
    settings.configure(SECRET_KEY="of this check", CACHES={
        name: {"BACKEND": "django.core.cache.backends.redis.RedisCache",
               "LOCATION": f"redis://{node.at['redis']}/{DATABASE}"}
        for name, node in zip(("n1", "default", "n3"), scene.nodes)})
    django.setup()
    run([sessions_need_the_choice_of_conditions, sessions_and_the_cache_work_at_both_sides_of_a_cut,
         a_quorum_view_sets_deadlines])
