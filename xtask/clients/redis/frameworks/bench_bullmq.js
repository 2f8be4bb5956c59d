// Adds jobs to a queue of BullMQ, or runs them, and prints how many seconds that took.
// Usage: bench_bullmq.js PORT add|run JOBS AT_ONCE
'use strict';

const assert = require('node:assert/strict');
const { Queue, Worker } = require('bullmq');

const [port, step, ...numbers] = process.argv.slice(2);
const [jobs, atOnce] = numbers.map(Number);
const name = `bench-${atOnce}`;
const connection = { host: '127.0.0.1', port: Number(port), maxRetriesPerRequest: null };
// A job that is lost would keep the worker waiting.
const SILENCE_MS = 60_000;

async function add(queue) {
  let next = 0;
  const sender = async () => {
    while (next < jobs) await queue.add('job', { number: next++ });
  };
  await Promise.all(Array.from({ length: atOnce }, sender));
}

// Returns how often each job has run, and how often it has completed.
async function run() {
  const [runs, completions] = [new Array(jobs).fill(0), new Array(jobs).fill(0)];
  const work = async (job) => void runs[job.data.number]++;
  const worker = new Worker(name, work, { connection, concurrency: atOnce });
  await new Promise((resolve, reject) => {
    let left = jobs;
    const silence = setTimeout(() => reject(new Error(`${left} jobs do not complete`)), SILENCE_MS);
    worker.on('completed', (job) => {
      completions[job.data.number]++;
      silence.refresh();
      if (--left === 0) resolve();
    });
    worker.on('failed', (_, error) => reject(error)).on('error', reject);
  });
  return { worker, runs, completions };
}

async function main() {
  const queue = new Queue(name, { connection });
  await queue.waitUntilReady();
  const begun = performance.now();
  const ran = await (step === 'add' ? add(queue) : run());
  const seconds = (performance.now() - begun) / 1000;
  const [waiting, completed] = ran ? [0, jobs] : [jobs, 0];
  if (ran) {
    await ran.worker.close();
    assert.deepEqual(new Set([...ran.runs, ...ran.completions]), new Set([1]), 'each job runs once');
  }
  const counts = await queue.getJobCounts('completed', 'failed', 'waiting', 'active');
  assert.deepEqual({ ...counts, paused: 0 }, { completed, failed: 0, waiting, active: 0, paused: 0 });
  console.log(`seconds ${seconds}`);
  process.exit(0);
}

main();
