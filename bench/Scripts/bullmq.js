// Measures the jobs of bullmq for ScriptLoads. Each line of input is a load in JSON, and is answered with jobs a second.
const { createInterface } = require('node:readline');
const { Queue, Worker } = require('bullmq');
const Redis = require('ioredis');

const instances = 3, concurrency = 16, maxBacklog = 512, data = 'x'.repeat(256), patience = 60_000;
let queues = 0;

function fail(error) {
    console.error(error);
    process.exit(1);
}

// WAIT blocks its connection, so the callers of a connection share the next WAIT that is not sent yet.
function connect(port, replicas) {
    const connection = new Redis({ host: '127.0.0.1', port, maxRetriesPerRequest: null });
    let last = Promise.resolve(), next;
    const replicate = () => replicas && (next ??= last = last.then(() => {
        next = undefined;
        return connection.wait(replicas, 0);
    }));
    return { connection, replicate };
}

async function measure({ ports, replicas, seconds }) {
    const watchdog = setTimeout(fail, seconds * 1000 + patience, 'the jobs were not completed in time');
    const [name, completed, waiting] = [`jobs${queues++}`, new Set(), []];
    const nextCompletion = () => new Promise(resolve => waiting.push(resolve));
    const apps = await Promise.all([...Array(instances).keys()].map(async i => {
        const [producer, consumer] = [0, 1].map(() => connect(ports[i % ports.length], replicas));
        const queue = new Queue(name, { connection: producer.connection }).on('error', fail);
        const worker = new Worker(name, async () => {}, { connection: consumer.connection, concurrency }).on('error', fail);
        worker.on('completed', async job => {
            await consumer.replicate();
            if (completed.has(job.id)) fail(`job ${job.id} was completed twice`);
            completed.add(job.id);
            waiting.shift()?.();
        });
        await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
        return { producer, consumer, queue, worker };
    }));

    let added = 0;
    const began = performance.now();
    const elapsed = () => (performance.now() - began) / 1000;
    await Promise.all(apps.flatMap(app => Array(concurrency).fill(app)).map(async ({ queue, producer }) => {
        while (elapsed() < seconds) {
            added++;
            await queue.add('job', data, { removeOnComplete: true });
            await producer.replicate();
            if (added - completed.size >= maxBacklog) await nextCompletion();
        }
    }));
    while (completed.size < added) await nextCompletion();
    const rate = added / elapsed();

    await Promise.all(apps.map(app => app.worker.close()));
    await apps[0].queue.obliterate();
    await Promise.all(apps.map(app => app.queue.close()));
    for (const { connection } of apps.flatMap(app => [app.producer, app.consumer])) connection.disconnect();
    clearTimeout(watchdog);
    return rate;
}

createInterface(process.stdin).on('line', line => measure(JSON.parse(line)).then(console.log, fail)).on('close', () => process.exit());
console.log('ready');
