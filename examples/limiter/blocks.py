"""A rate limiter whose clients take tokens in blocks, so that most decisions need no request.

    pip install redis && python examples/limiter/blocks.py 127.0.0.1:7000

The cluster keeps one bucket for each key (`CL.THROTTLE`). A client takes a block of tokens out of
it and spends them alone. So all clients together never get more than the bucket has given. The
error is in time: each client may spend one block late, or never.
"""

import sys
import time

from redis.cluster import RedisCluster


class BlockLimiter:
    """Allows `per_second` calls, and `burst` at once. Use one for each thread."""

    def __init__(self, cluster: RedisCluster, key: str, per_second: int, burst: int, block: int):
        if not 1 <= block <= burst:
            raise ValueError(f"a block has 1 to {burst} tokens, not {block}")
        self.cluster, self.key, self.block = cluster, key, block
        # The bucket counts whole blocks: it keeps time in microseconds, too coarse for one token.
        interval = max(1, -(-block * 1_000_000 // per_second))
        self.bucket = (burst // block - 1, 1_000_000, interval)
        self.pause = block / per_second
        self.tokens, self.refused_until = 0, 0.0

    def allows(self) -> bool:
        if not self.tokens and not self.take_block():
            return False
        self.tokens -= 1
        return True

    def take_block(self) -> bool:
        # After a refusal, the bucket needs this long for another block.
        if time.monotonic() < self.refused_until:
            return False
        node = self.cluster.get_node_from_key(self.key)
        is_refused, *_ = self.cluster.execute_command(
            "CL.THROTTLE", self.key, *self.bucket, target_nodes=node)
        if is_refused:
            self.refused_until = time.monotonic() + self.pause
            return False
        self.tokens = self.block
        return True


def main() -> None:
    cluster = RedisCluster.from_url(f"redis://{sys.argv[1]}")
    limiter = BlockLimiter(cluster, "limit:api", per_second=100_000, burst=10_000, block=1_000)
    allowed, decisions, end = 0, 0, time.monotonic() + 1
    while time.monotonic() < end:
        allowed += sum(limiter.allows() for _ in range(1_000))
        decisions += 1_000
    print(f"{decisions} decisions in a second, {allowed} allowed")


if __name__ == "__main__":
    main()
