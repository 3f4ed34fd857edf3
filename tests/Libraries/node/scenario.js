// The frame of the tests in this folder. Their arguments are the name of a scenario and the ports of three nodes.
const assert = require('node:assert/strict');
const { setTimeout: sleep } = require('node:timers/promises');
const Redis = require('ioredis');

const [scenario, ...ports] = process.argv.slice(2);
assert.equal(ports.length, 3);
const nodes = ports.map(port => ({ host: '127.0.0.1', port: Number(port), maxRetriesPerRequest: null }));
// The first node is never killed.
const control = new Redis(nodes[0]);
const range = length => [...Array(length).keys()];

async function until(what, condition) {
    for (const deadline = Date.now() + 120_000; !await condition(); await sleep(50))
        assert.ok(Date.now() < deadline, `two minutes have passed before ${what}`);
}

// A node that is killed or stopped breaks its connections. Any other error fails the test.
function onError(error) {
    if (['failover', 'restart'].includes(scenario) && ['ECONNREFUSED', 'ECONNRESET', 'EPIPE'].includes(error.code)) return;
    console.error(error);
    process.exit(1);
}

const run = scenarios => scenarios[scenario]().then(() => process.exit(0));

module.exports = { check: assert.deepEqual, control, nodes, onError, range, run, until };
