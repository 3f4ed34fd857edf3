"""Tests redis-py. Started by run.sh with a protocol (default, 2 or 3), the port of a follower and the port of the leader."""
import signal
import sys
from concurrent.futures import ThreadPoolExecutor

import redis

protocol, follower_port, leader_port = sys.argv[1:]
name = f"redis-py:{protocol}"
is_resp3 = protocol == "3"
signal.alarm(600)


def connect(port):
    return redis.Redis("127.0.0.1", int(port), **({} if protocol == "default" else {"protocol": int(protocol)}))


def check(actual, expected):
    if actual != expected:
        raise AssertionError(f"{name}: {actual!r} is not {expected!r}")


def use_types(key):
    check([r.set(key("text"), b"\0\xff", ex=3600), r.get(key("text"))], [True, b"\0\xff"])
    check([r.hset(key("hash"), mapping={"a": 1, "b": 2}), r.hincrbyfloat(key("hash"), "a", 0.5)], [2, 1.5])
    check(r.hgetall(key("hash")), {b"a": b"1.5", b"b": b"2"})
    check([r.rpush(key("list"), "a", "b", "c"), r.lpop(key("list"), 2), r.lrange(key("list"), 0, -1)], [3, [b"a", b"b"], [b"c"]])
    check([r.sadd(key("set"), "a", "b", "a"), r.smembers(key("set")), r.smismember(key("set"), "a", "x")], [2, {b"a", b"b"}, [1, 0]])
    check([r.zadd(key("scores"), {"a": 1, "b": 2}), r.zincrby(key("scores"), 1.5, "a")], [2, 2.5])
    check([tuple(pair) for pair in r.zrange(key("scores"), 0, -1, withscores=True)], [(b"b", 2), (b"a", 2.5)])
    entry = (r.xadd(key("stream"), {"job": "a"}), {b"job": b"a"})
    check([r.xrange(key("stream")), r.xgroup_create(key("stream"), "group", "0")], [[entry], True])
    read = r.xreadgroup("group", "worker", {key("stream"): ">"})
    check(read, {key("stream"): [[entry]]} if is_resp3 else [[key("stream"), [entry]]])
    check(r.xpending(key("stream"), "group")["consumers"], [{"name": b"worker", "pending": 1}])
    check([r.xack(key("stream"), "group", entry[0]), r.xpending(key("stream"), "group")["pending"]], [1, 0])


def use_pipelines_and_scans(key):
    members = [b"m%03d" % i for i in range(300)]
    pipeline = r.pipeline(transaction=False)
    for member in members:
        pipeline.hset(key("big:hash"), member, 1).sadd(key("big:set"), member).zadd(key("big:scores"), {member: 1})
    check(pipeline.execute(), [1] * 900)
    check(dict(r.hscan_iter(key("big:hash"))), dict.fromkeys(members, b"1"))
    check(set(r.sscan_iter(key("big:set"))), set(members))
    check(dict(r.zscan_iter(key("big:scores"))), dict.fromkeys(members, 1))
    check(set(r.scan_iter(key("big:*"))), {key("big:hash"), key("big:set"), key("big:scores")})


def use_transactions(key):
    with r.pipeline() as transaction:
        transaction.watch(key("hash"))
        transaction.multi()
        check(transaction.hincrby(key("hash"), "b", 1).rpush(key("list"), "d").execute(), [3, 2])
        transaction.watch(key("hash"))
        other.hset(key("hash"), "b", 7)
        transaction.multi()
        try:
            check(transaction.hincrby(key("hash"), "b", 1).execute(), "a WatchError")
        except redis.WatchError:
            check(r.hget(key("hash"), "b"), b"7")


def use_waits(key):
    check(r.blpop(key("jobs"), 0.05), None)
    with ThreadPoolExecutor() as threads:
        pop = threads.submit(other.blpop, key("jobs"))
        r.rpush(key("jobs"), "a")
        check(tuple(pop.result()), (key("jobs"), b"a"))
    with other.pubsub() as subscriber:
        subscriber.subscribe(key("news"))
        messages = subscriber.listen()
        check([next(messages)["type"], r.publish(key("news"), "hello"), next(messages)["data"]], ["subscribe", 1, b"hello"])


r, other, leader = connect(follower_port), connect(follower_port), connect(leader_port)
check(leader.incr(name), 1)
for step, event in [("before", "killed"), ("after", "restarted")]:
    for use in [use_types, use_pipelines_and_scans, use_transactions, use_waits]:
        use(lambda suffix: f"{name}:{step}:{suffix}".encode())
    r.rpush("waiting", name)
    check(r.blpop(event)[0], event.encode())
check([leader.get(name), leader.hget(f"{name}:before:hash", "b"), leader.hget(f"{name}:after:hash", "b")], [b"1", b"7", b"7"])
