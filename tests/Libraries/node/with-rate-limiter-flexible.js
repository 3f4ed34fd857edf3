const assert = require('node:assert/strict');
const Redis = require('ioredis');
const { RateLimiterRedis, RateLimiterRes } = require('rate-limiter-flexible');
const { check, control, nodes, onError, range, run, until } = require('./scenario');

const points = 20;
const limiters = nodes.map(node => new RateLimiterRedis({ storeClient: new Redis(node).on('error', onError), points, duration: 3600 }));
const isAdmitted = (limiter, key) => limiter.consume(key).then(() => true, e => e instanceof RateLimiterRes ? false : Promise.reject(e));
const countAdmitted = async (at, key) => (await Promise.all(range(3 * points).map(i => isAdmitted(at[i % at.length], key)))).filter(Boolean).length;

async function life() {
    const [first, second, third] = limiters;
    check(await countAdmitted(limiters, 'ann'), points);
    check((await first.get('ann')).consumedPoints, 3 * points);
    check((await second.reward('ann', 3 * points)).remainingPoints, points);
    check((await third.penalty('ann', 5)).remainingPoints, points - 5);
    await first.block('ann', 3600);
    check([await isAdmitted(second, 'ann'), await third.delete('ann'), await isAdmitted(first, 'ann')], [false, true, true]);

    const brief = new RateLimiterRedis({ storeClient: control, points: 1, duration: 1 });
    await until('a refusal', async () => !await isAdmitted(brief, 'bob'));
    await until('the next period', () => isAdmitted(brief, 'bob'));
}

// Each round has a new key, so a kill meets a limit that is not used up.
async function repeat(name, round) {
    let rounds = 0;
    for (; !await control.exists('stop'); await control.incr('progress')) await round(`${name}:${rounds++}`);
    console.log(`${name}: ${rounds} limits held`);
}

const failover = () => Promise.all([
    // ioredis repeats the commands of a broken connection, which can use points twice.
    repeat('all nodes', async key => assert.ok(await countAdmitted(limiters, key) <= points)),
    repeat('surviving node', async key => {
        check(await countAdmitted([limiters[0]], key), points);
        check((await limiters[0].get(key)).consumedPoints, 3 * points);
    }),
]);

run({ life, failover });
