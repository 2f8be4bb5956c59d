// socket.io's adapter: two servers pass messages on to each other's clients.
'use strict';

const assert = require('node:assert/strict');
const http = require('node:http');
const { createAdapter } = require('@socket.io/redis-adapter');
const Redis = require('ioredis');
const { Server } = require('socket.io');
const { io: connect } = require('socket.io-client');
const { server, until } = require('./shared.js');

const MESSAGES = 200;

async function start() {
  const listener = http.createServer();
  await new Promise((listening) => listener.listen(0, '127.0.0.1', listening));
  const io = new Server(listener, { adapter: createAdapter(new Redis(server), new Redis(server)) });
  io.on('connection', (socket) => socket.on('join', (room, done) => {
    socket.join(room);
    done();
  }));
  return { io, url: `http://127.0.0.1:${listener.address().port}` };
}

async function main() {
  const servers = [await start(), await start()];
  const heard = [];
  const clients = servers.map(({ url }, number) => {
    const client = connect(url, { transports: ['websocket'] });
    heard.push({ all: [], room: [] });
    client.on('all', (message) => heard[number].all.push(message));
    client.on('room', (message) => heard[number].room.push(message));
    return client;
  });
  await until(() => clients.every((client) => client.connected), 30, 'all are connected');
  await clients[1].emitWithAck('join', 'second');
  await until(async () => (await servers[0].io.fetchSockets()).length === 2, 30, 'both are known');

  for (let message = 0; message < MESSAGES; message++) {
    if (message === MESSAGES / 2) console.log('middle');
    servers[message % 2].io.emit('all', message);
    servers[0].io.to('second').emit('room', message);
    await new Promise(setImmediate);
  }
  const total = () => heard.map(({ all, room }) => [all.length, room.length]);
  await until(() => String(total()) === String([MESSAGES, 0, MESSAGES, MESSAGES]), 60,
    `all have heard everything once, but ${JSON.stringify(total())}`);
  const sent = Array.from({ length: MESSAGES }, (_, message) => message);
  assert.deepEqual(heard[1].room, sent);
  assert.deepEqual(heard[0].all.sort((one, other) => one - other), sent);
  const answers = await servers[0].io.in('second').fetchSockets();
  assert.equal(answers.length, 1);
  servers[1].io.on('question', (answer) => answer('here'));
  assert.deepEqual(await servers[0].io.serverSideEmitWithAck('question'), ['here']);
  process.exit(0);
}

main();
