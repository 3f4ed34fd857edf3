const assert = require('node:assert/strict');
const Queue = require('bee-queue');
const { check, control, nodes, onError, range, run, until } = require('./scenario');

// The library's own client, node-redis 3, connects again every 100 ms.
const open = (name, { host, port }, options) =>
    new Queue(name, { redis: { host, port, retry_strategy: () => 100 }, storeJobs: false, ...options }).on('error', onError).ready();
const openProducer = (name, options) => open(name, nodes[0], { isWorker: false, ...options });
const awaitSucceeded = (queue, count) => until(`${count} jobs succeed`, async () => (await queue.checkHealth()).succeeded >= count);
const addJobs = async (queue, numbers) => check(await queue.saveAll(numbers.map(i => queue.createJob({ i }))), new Map());

const startWorkers = (name, handle, options) => Promise.all(nodes.map(async node => {
    const worker = await open(name, node, { getEvents: false, stallInterval: 120_000, ...options });
    worker.process(8, handle);
    return worker;
}));

async function destroy(queue, workers) {
    await Promise.all(workers.map(worker => worker.close(120_000)));
    await queue.destroy();
    check(await control.keys(`bq:${queue.name}:*`), []);
}

async function life() {
    const [queue, seen, events] = [await openProducer('life', { activateDelayedJobs: true, delayedDebounce: 10 }), [], []];
    for (const event of ['progress', 'retrying', 'succeeded', 'failed'])
        queue.on(`job ${event}`, (id, value) => id === 'retried' && events.push([event, value.message ?? value]));
    await addJobs(queue, range(200));
    // A worker takes a job and dies.
    await control.rpoplpush('bq:life:waiting', 'bq:life:active');
    const monitor = await openProducer('life', { stallInterval: 100 });
    await until('the job is found stalled', async () => await monitor.checkStalledJobs() === 1);
    const workers = await startWorkers('life', async job => {
        if (job.id !== 'retried') return seen.push(job.data.i);
        if (job.options.retries > 0) throw new Error('on purpose');
        await job.reportProgress(50);
        return 'thé ☕';
    });
    await queue.createJob({ i: 200 }).delayUntil(Date.now() + 500).save();
    await queue.createJob({}).setId('retried').retries(1).backoff('fixed', 100).save();
    await awaitSucceeded(queue, 202);
    check(seen.sort((a, b) => a - b), range(201));
    await until('the events arrive', () => events.length === 3);
    check(events, [['retrying', 'on purpose'], ['progress', 50], ['succeeded', 'thé ☕']]);
    await queue.removeJob('retried');
    check(await queue.getJob('retried'), null);
    await destroy(queue, workers);
}

// The queue keeps 20,000 completed jobs. Half of them are removed one by one, and the others at once.
async function history() {
    const queue = await openProducer('history', { getEvents: false });
    const workers = await startWorkers('history', async () => {}, { sendEvents: false });
    for (const first of range(10).map(i => i * 2000)) {
        await addJobs(queue, range(2000));
        await awaitSucceeded(queue, first + 2000);
    }
    const jobs = await queue.getJobs('succeeded', { size: 10_000 });
    assert.ok(jobs.length >= 10_000);
    await Promise.all(jobs.slice(0, 10_000).map(job => queue.removeJob(job.id)));
    check(await queue.checkHealth(), { waiting: 0, active: 0, succeeded: 10_000, failed: 0, delayed: 0, newestJob: 20_000 });
    await destroy(queue, workers);
}

// The library loads its scripts only when a queue is opened. The caller restarts all nodes between the keys "idle" and "restarted".
async function restart() {
    control.on('error', () => {});
    const queues = await Promise.all(nodes.map(node => open('restart', node, { isWorker: false, getEvents: false })));
    await control.set('idle', 1);
    await until('all nodes have restarted', () => control.exists('restarted'));
    await Promise.all(queues.map(queue => queue.createJob({}).save()));
    const workers = await startWorkers('restart', async () => {});
    await awaitSucceeded(queues[0], queues.length);
    await destroy(queues[0], workers);
}

run({ life, history, restart });
