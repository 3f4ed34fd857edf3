// Tests ioredis. Started by run.sh with a protocol (default, 2 or 3), the port of a follower and the port of the leader.
const assert = require('node:assert/strict');
const { once } = require('node:events');
const Redis = require('ioredis');

const [protocol, followerPort, leaderPort] = process.argv.slice(2);
const name = `ioredis:${protocol}`;
const connect = port => new Redis(Number(port), '127.0.0.1', protocol === 'default' ? {} : { protocol: Number(protocol) });
const [r, other, leader] = [followerPort, followerPort, leaderPort].map(connect);
const check = assert.deepEqual;
setTimeout(() => assert.fail(`${name} has not ended in ten minutes`), 600_000);

const collect = async stream => new Set((await stream.toArray()).flat());

async function useTypes(key) {
    check([await r.set(key('text'), Buffer.of(0, 255), 'EX', 3600), await r.getBuffer(key('text'))], ['OK', Buffer.of(0, 255)]);
    check([await r.hset(key('hash'), { a: 1, b: 2 }), await r.hincrbyfloat(key('hash'), 'a', 0.5)], [2, '1.5']);
    check(await r.hgetall(key('hash')), { a: '1.5', b: '2' });
    check([await r.rpush(key('list'), 'a', 'b', 'c'), await r.lpop(key('list'), 2), await r.lrange(key('list'), 0, -1)], [3, ['a', 'b'], ['c']]);
    check([await r.sadd(key('set'), 'a', 'b', 'a'), (await r.smembers(key('set'))).sort()], [2, ['a', 'b']]);
    check([await r.zadd(key('scores'), 1, 'a', 2, 'b'), await r.zincrby(key('scores'), 1.5, 'a')], [2, '2.5']);
    check(await r.zrange(key('scores'), 0, -1, 'WITHSCORES'), ['b', '2', 'a', '2.5']);
    const entry = [await r.xadd(key('stream'), '*', 'job', 'a'), ['job', 'a']];
    check([await r.xrange(key('stream'), '-', '+'), await r.xgroup('CREATE', key('stream'), 'group', '0')], [[entry], 'OK']);
    check(await r.xreadgroup('GROUP', 'group', 'worker', 'STREAMS', key('stream'), '>'), [[key('stream'), [entry]]]);
    check(await r.xpending(key('stream'), 'group'), [1, entry[0], entry[0], [['worker', '1']]]);
    check([await r.xack(key('stream'), 'group', entry[0]), await r.xpending(key('stream'), 'group')], [1, [0, null, null, null]]);
}

async function usePipelinesAndScans(key) {
    const members = Array.from({ length: 300 }, (_, i) => `m${i}`);
    const pipeline = r.pipeline();
    for (const member of members) pipeline.hset(key('big:hash'), member, 1).sadd(key('big:set'), member).zadd(key('big:scores'), 1, member);
    check(await pipeline.exec(), Array(900).fill([null, 1]));
    check(await collect(r.hscanStream(key('big:hash'))), new Set([...members, '1']));
    check(await collect(r.sscanStream(key('big:set'))), new Set(members));
    check(await collect(r.zscanStream(key('big:scores'))), new Set([...members, '1']));
    check(await collect(r.scanStream({ match: key('big:*') })), new Set(['big:hash', 'big:set', 'big:scores'].map(key)));
}

async function useTransactions(key) {
    await r.watch(key('hash'));
    check(await r.multi().hincrby(key('hash'), 'b', 1).rpush(key('list'), 'd').exec(), [[null, 3], [null, 2]]);
    await r.watch(key('hash'));
    await other.hset(key('hash'), 'b', 7);
    check([await r.multi().hincrby(key('hash'), 'b', 1).exec(), await r.hget(key('hash'), 'b')], [null, '7']);
}

async function useWaits(key) {
    check(await r.blpop(key('jobs'), 0.05), null);
    check(await Promise.all([other.blpop(key('jobs'), 0), r.rpush(key('jobs'), 'a')]), [[key('jobs'), 'a'], 1]);
    await other.subscribe(key('news'));
    check(await Promise.all([once(other, 'message'), r.publish(key('news'), 'hello')]), [[key('news'), 'hello'], 1]);
    await other.unsubscribe();
}

async function main() {
    // Without a listener, each attempt to reconnect would be printed.
    leader.on('error', () => {});
    check(await leader.incr(name), 1);
    for (const [step, event] of [['before', 'killed'], ['after', 'restarted']]) {
        for (const use of [useTypes, usePipelinesAndScans, useTransactions, useWaits]) await use(suffix => `${name}:${step}:${suffix}`);
        await r.rpush('waiting', name);
        check((await r.blpop(event, 0))[0], event);
    }
    check([await leader.get(name), await leader.hget(`${name}:before:hash`, 'b'), await leader.hget(`${name}:after:hash`, 'b')], ['1', '7', '7']);
}

main().then(() => process.exit(0));
