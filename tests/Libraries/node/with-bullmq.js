const assert = require('node:assert/strict');
const { FlowProducer, Queue, QueueEvents, Worker } = require('bullmq');
const { check, control, nodes, onError, range, run, until } = require('./scenario');

const openQueue = (name, connection = nodes[0]) => new Queue(name, { connection }).on('error', onError);
const startWorker = (queue, handle, options) => new Worker(queue.name, handle, { connection: nodes[1], ...options }).on('error', onError);
const startWorkers = (queue, handle, options) => nodes.map(connection => startWorker(queue, handle, { connection, concurrency: 4, ...options }));
const addJobs = (queue, count, opts) => queue.addBulk(range(count).map(i => ({ name: 'job', data: { i }, opts })));
const awaitCompleted = (queue, count) => until(`${queue.name} completes ${count} jobs`, async () => await queue.getCompletedCount() >= count);

// Each step gets a queue of its own, and returns the objects to close. No key of the queue may remain.
async function runSteps(...steps) {
    for (const step of steps) {
        const [queue, began] = [openQueue(step.name), Date.now()];
        await Promise.all((await step(queue)).map(opened => opened.close()));
        await queue.obliterate();
        await queue.close();
        await until(`the keys of ${queue.name} are gone`, async () => (await control.keys(`bull:${queue.name}:*`)).length === 0);
        console.log(`${step.name}: ${Date.now() - began} ms`);
    }
}

async function eachJobRunsOnce(queue) {
    const seen = [];
    const workers = startWorkers(queue, async job => seen.push(job.data.i));
    await addJobs(queue, 200);
    await awaitCompleted(queue, 200);
    check(seen.sort((a, b) => a - b), range(200));
    check((await queue.clean(0, 50, 'completed')).length, 50);
    return workers;
}

async function resultsAndRetries(queue) {
    const events = new QueueEvents(queue.name, { connection: nodes[2], lastEventId: '0' }).on('error', onError);
    const workers = startWorkers(queue, async job => {
        if (job.attemptsMade < job.data.failures) throw new Error('on purpose');
        await job.updateProgress(50);
        await job.log('half');
        return job.data.text;
    });
    const backoff = { type: 'fixed', delay: 100 };
    const retried = await queue.add('retried', { failures: 2, text: 'thé ☕' }, { attempts: 3, backoff });
    check(await retried.waitUntilFinished(events, 120_000), 'thé ☕');
    const stored = await queue.getJob(retried.id);
    check([stored.attemptsMade, stored.progress, stored.opts.backoff, stored.timestamp], [3, 50, backoff, retried.timestamp]);
    check((await queue.getJobLogs(retried.id)).logs, ['half']);

    const failed = await queue.add('failed', { failures: 1 });
    await assert.rejects(failed.waitUntilFinished(events, 120_000), /on purpose/);
    await failed.retry();
    await awaitCompleted(queue, 2);
    return [events, ...workers];
}

async function orderAndDelays(queue) {
    await queue.add('low', {}, { priority: 2_000_000 });
    await queue.add('high', {}, { priority: 1 });
    for (const name of ['plain', 'duplicate']) await queue.add(name, {}, { deduplication: { id: 'one' } });
    await (await queue.add('removed', {})).remove();
    const promoted = await queue.add('promoted', {}, { delay: 3_600_000 });
    await queue.pause();
    const seen = [];
    const worker = startWorker(queue, async job => seen.push(job.name));
    await worker.waitUntilReady();
    check([await queue.isPaused(), await promoted.getState(), seen], [true, 'delayed', []]);
    await queue.resume();
    await awaitCompleted(queue, 3);
    await promoted.promote();
    const delayed = await queue.add('delayed', {}, { delay: 500 });
    await awaitCompleted(queue, 5);
    check(seen, ['plain', 'high', 'low', 'promoted', 'delayed']);
    assert.ok((await queue.getJob(delayed.id)).processedOn >= delayed.timestamp + 500);
    return [worker];
}

async function flows(queue) {
    const producer = new FlowProducer({ connection: nodes[2] }).on('error', onError);
    const workers = startWorkers(queue, async job => Object.values(await job.getChildrenValues()).reduce((sum, value) => sum + value, 1));
    const tree = depth => ({ name: 'count', queueName: queue.name, children: depth ? range(3).map(() => tree(depth - 1)) : undefined });
    const { job } = await producer.add(tree(2));
    await awaitCompleted(queue, 13);
    check((await queue.getJob(job.id)).returnvalue, 13);
    return [producer, ...workers];
}

async function schedulesWithRateLimit(queue) {
    const workers = startWorkers(queue, async () => {}, { limiter: { max: 1, duration: 300 } });
    await queue.upsertJobScheduler('tick', { every: 200 });
    await awaitCompleted(queue, 3);
    check((await queue.getJobSchedulers()).map(scheduler => scheduler.key), ['tick']);
    assert.ok(await queue.removeJobScheduler('tick'));
    return workers;
}

async function abandonedJobs(queue) {
    await addJobs(queue, 1);
    const lost = startWorker(queue, null, { lockDuration: 500 });
    const { id } = await lost.getNextJob('token');
    await lost.close();
    const lockExpiry = () => control.pexpiretime(`bull:${queue.name}:${id}:lock`);
    const workers = startWorkers(queue, async () => {
        const first = await lockExpiry();
        await until('the lock of the job is renewed', async () => await lockExpiry() > first + 100);
    }, { stalledInterval: 300, lockRenewTime: 400 });
    await awaitCompleted(queue, 1);
    return workers;
}

// One script changes a thousand jobs, or all of them.
async function backlog(queue) {
    await addJobs(queue, 2000, { delay: 3_600_000 });
    await queue.promoteJobs();
    check((await queue.getWaiting()).length, 2000);
    await queue.drain();
    check(await queue.count(), 0);
    await addJobs(queue, 1200);
    return [];
}

// A service has kept all completed jobs, and now keeps only the latest. The script that completes the next job removes the others.
async function history(queue) {
    const workers = startWorkers(queue, async () => {}, { concurrency: 50 });
    for (const first of range(10).map(i => i * 2000)) {
        await addJobs(queue, 2000);
        await awaitCompleted(queue, first + 2000);
    }
    const job = await queue.add('next', {}, { removeOnComplete: { count: 1000 } });
    await until('the job ends', async () => await job.isCompleted() || await job.isFailed());
    check(await queue.getJobCounts('completed', 'failed'), { completed: 1000, failed: 0 });
    await Promise.all(workers.map(worker => worker.close()));
    for (const _ of range(10)) await addJobs(queue, 2000);
    await queue.drain();
    check(await queue.count(), 0);
    return [];
}

async function failover(queue) {
    const [added, runs] = [[], []];
    const workers = startWorkers(queue, async job => {
        runs.push(job.id);
        await control.incr('progress');
    }, { lockDuration: 10_000, stalledInterval: 1000, maxStalledCount: 100 });
    // A worker of a killed node can lose the lock of its job, or complete the job again because the reply was lost.
    for (const worker of workers.slice(1))
        worker.removeAllListeners('error').on('error', e => /Missing lock|Lock mismatch|could not renew lock/.test(e.message) || onError(e));
    const producers = nodes.map(node => openQueue(queue.name, node));
    await Promise.all(producers.map(async producer => {
        while (!await control.exists('stop')) {
            await until('the workers catch up', () => added.length - runs.length < 100);
            const jobId = `job-${added.length}`;
            added.push(jobId);
            await producer.add('job', {}, { jobId });
        }
    }));
    await awaitCompleted(queue, added.length);
    check(new Set(runs), new Set(added));
    check([await queue.getCompletedCount(), await queue.getJobCountByTypes('waiting', 'active', 'failed')], [added.length, 0]);
    console.log(`${added.length} jobs completed in ${runs.length} runs`);
    return [...producers, ...workers];
}

run({
    life: () => runSteps(eachJobRunsOnce, resultsAndRetries, orderAndDelays, flows, schedulesWithRateLimit, abandonedJobs),
    backlog: () => runSteps(backlog),
    history: () => runSteps(history),
    failover: () => runSteps(failover),
});
