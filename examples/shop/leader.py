"""Leader election with a fenced lock: of all candidates, only one restocks the shelves.

A leader that is paused may wake up after its lease has ended. So it passes a fencing token with
each write, and the tables refuse one that is smaller than they have seen.
"""

import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from etcd3gw.lease import Lease

from cluster import TRANSIENT, Cluster, repeated

LOCK = "shop/leader"
LEASE_SECONDS = 3
PACE_SECONDS = 0.25
LOW_STOCK, DELIVERY = 30, 40


class Candidate:
    """`worked` hears the token of each round of work that the tables have accepted."""

    def __init__(self, cluster: Cluster, worked: Callable[[int], None]) -> None:
        self.cluster, self.worked = cluster, worked

    def run(self, stop: threading.Event) -> None:
        while not stop.wait(PACE_SECONDS):
            with suppress(*TRANSIENT):
                self.campaign(stop)

    def campaign(self, stop: threading.Event) -> None:
        """Takes the lock if it is free, and leads until it is lost."""
        with self.cluster.etcd() as etcd:
            if etcd.get(LOCK):
                return
            lease = etcd.lease(LEASE_SECONDS)
            etcd.create(LOCK, str(lease.id), lease)
            own = [it for holder, it in etcd.get(LOCK, metadata=True) if int(holder) == lease.id]
        if not own:
            return
        token = int(own[0]["create_revision"])
        while not stop.wait(PACE_SECONDS) and repeated(partial(self.renew, lease.id)):
            with suppress(*TRANSIENT):
                if not self.restock(token):
                    return
                self.worked(token)

    def renew(self, lease_id: int) -> bool:
        with self.cluster.etcd() as etcd:
            try:
                return Lease(lease_id, etcd).refresh() > 0
            except KeyError as missing:
                # Nodes before 0.6.0 send this error with status 200, which etcd3gw does not expect.
                raise ConnectionError("the lease was not renewed") from missing

    def restock(self, token: int) -> bool:
        """Returns False, and changes nothing, if a later leader has written."""
        with self.cluster.transaction() as sql:
            fence = "update fences set token = %s where name = 'restocking' and token <= %s"
            if not sql.execute(fence, [token, token]).rowcount:
                return False
            fill = "update stock set quantity = quantity + %s where quantity < %s returning item"
            for row in sql.execute(fill, [DELIVERY, LOW_STOCK]).fetchall():
                sql.execute(
                    "insert into deliveries select count(*), %s, %s, %s from deliveries",
                    [row["item"], DELIVERY, token],
                )
            return True
