from concurrent.futures import ThreadPoolExecutor
from unittest import TestCase

import redis

from scenario import PATIENCE, check, nodes, run


def count_under_lock(node):
    with node.lock("py:guard", sleep=0.01, blocking_timeout=PATIENCE):
        node.set("py:count", int(node.get("py:count") or 0) + 1)


def life():
    print("redis-py", redis.__version__)
    first, second = (node.lock("py:lock", timeout=600, blocking_timeout=PATIENCE) for node in nodes[:2])
    check([first.acquire(), second.acquire(blocking=False)], [True, False])
    check([first.extend(600), nodes[2].ttl("py:lock") > 900], [True, True])
    check([first.reacquire(), nodes[2].ttl("py:lock") < 900], [True, True])
    first.release()

    expired = nodes[2].lock("py:lock", timeout=0.2)
    check([expired.acquire(blocking=False), second.acquire()], [True, True])
    TestCase().assertRaises(redis.exceptions.LockNotOwnedError, expired.release)
    # The library loads its script again when the node has forgotten it.
    nodes[1].script_flush()
    second.release()

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(count_under_lock, nodes * 20))
    check(nodes[0].mget("py:count", "py:guard", "py:lock"), [b"60", None, None])


run(life)
