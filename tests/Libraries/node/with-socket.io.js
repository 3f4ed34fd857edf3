const { once } = require('node:events');
const http = require('node:http');
const plain = require('@socket.io/redis-adapter');
const streams = require('@socket.io/redis-streams-adapter');
const Redis = require('ioredis');
const { Server } = require('socket.io');
const { io: connect } = require('socket.io-client');
const { check, control, nodes, onError, range, run, until } = require('./scenario');

const open = node => new Redis(node).on('error', onError);

// Starts a server at each node, with one client. The client of server i is in the room "room i".
async function start(createAdapter, options) {
    const servers = await Promise.all(nodes.map(async (node, i) => {
        const listener = http.createServer().listen(0, '127.0.0.1');
        await once(listener, 'listening');
        const io = new Server(listener, { adapter: createAdapter(node), pingTimeout: 120_000, ...options });
        io.on('connection', socket => socket.join(`room ${i}`)).on('which', reply => reply(i));
        const client = connect(`http://127.0.0.1:${listener.address().port}`, { transports: ['websocket'], reconnection: false });
        const received = [];
        client.on('news', item => received.push(item)).on('which', reply => reply(i));
        await once(client, 'connect');
        return { io, client, received };
    }));
    await until('each server counts all servers', async () =>
        (await Promise.all(servers.map(({ io }) => io.of('/').adapter.serverCount()))).every(count => count === servers.length));
    // An adapter does not tell when it has subscribed or begun to read.
    await until('each server reaches all clients', async () =>
        (await Promise.all(servers.map(({ io }) => io.fetchSockets().catch(() => [])))).every(sockets => sockets.length === servers.length));
    return servers;
}

async function life(createAdapter) {
    const servers = await start(createAdapter);
    const [{ io }, , last] = servers;
    check((await io.timeout(120_000).emitWithAck('which')).sort(), [0, 1, 2]);
    check((await io.serverSideEmitWithAck('which')).sort(), [1, 2]);

    range(100).forEach(i => io.emit('news', i));
    await until('all clients have the broadcasts', () => servers.every(({ received }) => received.length >= 100));
    servers.forEach(({ received }) => check(received.splice(0), range(100)));

    io.in('room 2').socketsJoin('joined');
    await until('a remote socket joins a room', async () => (await io.in('joined').fetchSockets()).length === 1);
    await until('a message reaches that room', () => io.to('joined').emit('news', Buffer.from([0, 255])) && last.received.length > 0);
    check(servers.map(({ received }) => received[0]), [undefined, undefined, Buffer.from([0, 255])]);

    await last.io.close();
    await until('the closed server is not counted', async () => await io.of('/').adapter.serverCount() === 2);
    check((await io.fetchSockets()).length, 2);
    await Promise.all(servers.slice(0, 2).map(server => server.io.close()));
}

// The stream keeps 20,000 messages. A client misses the last ones and gets them from there, and then a smaller limit trims the stream.
async function history() {
    const adapter = maxLen => node => streams.createAdapter(open(node), { streamName: 'history', channelPrefix: `history ${maxLen}`, maxLen });
    const [{ io }, away, { received }] = await start(adapter(30_000), { connectionStateRecovery: { maxDisconnectionDuration: 600_000 } });
    for (const first of range(20).map(i => i * 1000)) {
        if (first === 19_000) {
            await until('the client catches up', () => away.received.length === first);
            away.client.io.engine.close();
            await until('its session is stored', async () => (await control.keys('sio:session:*')).length === 1);
        }
        range(1000).forEach(i => io.emit('news', first + i));
        await until('the messages arrive', () => received.length === first + 1000);
    }
    await once(away.client.connect(), 'connect');
    await until('the missed messages arrive', () => away.received.length >= 20_000);
    check([away.client.recovered, away.received, received], [true, range(20_000), range(20_000)]);

    const trimmer = new Server({ adapter: adapter(100)(nodes[1]) });
    await until('the stream is trimmed', async () => trimmer.emit('trim') && await control.xlen('history') < 300);
}

run({
    plain: () => life(node => plain.createAdapter(open(node), open(node), { requestsTimeout: 60_000 })),
    sharded: () => life(node => plain.createShardedAdapter(open(node), open(node))),
    streams: () => life(node => streams.createAdapter(open(node))),
    history,
});
