// Tests node-redis. Started by run.sh with a protocol (default, 2 or 3), the port of a follower and the port of the leader.
const assert = require('node:assert/strict');
const { createClient, WatchError } = require('redis');

const [protocol, followerPort, leaderPort] = process.argv.slice(2);
const name = `node-redis:${protocol}`;
const create = port => createClient({ url: `redis://127.0.0.1:${port}`, ...(protocol === 'default' ? {} : { RESP: Number(protocol) }) });
const [r, other, leader] = [followerPort, followerPort, leaderPort].map(create);
setTimeout(() => assert.fail(`${name} has not ended in ten minutes`), 600_000);

// The copy drops prototypes, which some replies lack.
const check = (actual, expected) => assert.deepEqual(structuredClone(actual), expected);

async function collect(pages) {
    const items = [];
    for await (const page of pages) items.push(...page);
    return items;
}

async function useTypes(key) {
    check([await r.set(key('text'), 'ä', { expiration: { type: 'EX', value: 3600 } }), await r.get(key('text'))], ['OK', 'ä']);
    check([await r.hSet(key('hash'), { a: 1, b: 2 }), await r.hIncrByFloat(key('hash'), 'a', 0.5)], [2, '1.5']);
    check(await r.hGetAll(key('hash')), { a: '1.5', b: '2' });
    check(await r.rPush(key('list'), ['a', 'b', 'c']), 3);
    check([await r.lPopCount(key('list'), 2), await r.lRange(key('list'), 0, -1)], [['a', 'b'], ['c']]);
    check([await r.sAdd(key('set'), ['a', 'b', 'a']), (await r.sMembers(key('set'))).sort()], [2, ['a', 'b']]);
    check([await r.zAdd(key('scores'), [{ value: 'a', score: 1 }, { value: 'b', score: 2 }]), await r.zIncrBy(key('scores'), 1.5, 'a')], [2, 2.5]);
    check(await r.zRangeWithScores(key('scores'), 0, -1), [{ value: 'b', score: 2 }, { value: 'a', score: 2.5 }]);
    const entry = { id: await r.xAdd(key('stream'), '*', { job: 'a' }), message: { job: 'a' } };
    check([await r.xRange(key('stream'), '-', '+'), await r.xGroupCreate(key('stream'), 'group', '0')], [[entry], 'OK']);
    check(await r.xReadGroup('group', 'worker', { key: key('stream'), id: '>' }), [{ name: key('stream'), messages: [entry] }]);
    check((await r.xPending(key('stream'), 'group')).consumers, [{ name: 'worker', deliveriesCounter: 1 }]);
    check([await r.xAck(key('stream'), 'group', entry.id), (await r.xPending(key('stream'), 'group')).pending], [1, 0]);
}

async function usePipelinesAndScans(key) {
    const members = Array.from({ length: 300 }, (_, i) => `m${i}`);
    const pipeline = r.multi();
    for (const value of members) pipeline.hSet(key('big:hash'), value, 1).sAdd(key('big:set'), value).zAdd(key('big:scores'), { value, score: 1 });
    check(await pipeline.execAsPipeline(), Array(900).fill(1));
    check(new Set((await collect(r.hScanIterator(key('big:hash')))).map(e => `${e.field}=${e.value}`)), new Set(members.map(m => `${m}=1`)));
    check(new Set(await collect(r.sScanIterator(key('big:set')))), new Set(members));
    check(new Set((await collect(r.zScanIterator(key('big:scores')))).map(e => `${e.value}=${e.score}`)), new Set(members.map(m => `${m}=1`)));
    check(new Set(await collect(r.scanIterator({ MATCH: key('big:*') }))), new Set(['big:hash', 'big:set', 'big:scores'].map(key)));
}

async function useTransactions(key) {
    await r.watch(key('hash'));
    check(await r.multi().hIncrBy(key('hash'), 'b', 1).rPush(key('list'), 'd').exec(), [3, 2]);
    await r.watch(key('hash'));
    await other.hSet(key('hash'), 'b', 7);
    await assert.rejects(r.multi().hIncrBy(key('hash'), 'b', 1).exec(), WatchError);
    check(await r.hGet(key('hash'), 'b'), '7');
}

async function useWaits(key) {
    check(await r.blPop(key('jobs'), 0.05), null);
    check(await Promise.all([other.blPop(key('jobs'), 0), r.rPush(key('jobs'), 'a')]), [{ key: key('jobs'), element: 'a' }, 1]);
    let receive;
    const message = new Promise(resolve => receive = resolve);
    await other.subscribe(key('news'), receive);
    check([await r.publish(key('news'), 'hello'), await message], [1, 'hello']);
    await other.unsubscribe();
}

async function main() {
    // Without a listener, the loss of the connection would end the process.
    leader.on('error', () => {});
    await Promise.all([r, other, leader].map(client => client.connect()));
    check(await leader.incr(name), 1);
    for (const [step, event] of [['before', 'killed'], ['after', 'restarted']]) {
        for (const use of [useTypes, usePipelinesAndScans, useTransactions, useWaits]) await use(suffix => `${name}:${step}:${suffix}`);
        await r.rPush('waiting', name);
        check((await r.blPop(event, 0)).key, event);
    }
    check([await leader.get(name), await leader.hGet(`${name}:before:hash`, 'b'), await leader.hGet(`${name}:after:hash`, 'b')], ['1', '7', '7']);
}

main().then(() => process.exit(0));
