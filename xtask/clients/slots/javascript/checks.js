// ioredis and BullMQ on slots that keep moving: `node checks.js HOST:PORT,…`.

const assert = require("node:assert/strict");
const { Queue, Worker } = require("bullmq");
const { Cluster } = require("ioredis");

const SECONDS = 8;

/** @returns {any} */
function connect() {
  const nodes = process.argv[2].split(",").map((address) => {
    const [host, port] = address.split(":");
    return { host, port: Number(port) };
  });
  return new Cluster(nodes, { redisOptions: { maxRetriesPerRequest: null } });
}

/** @type {(step: (round: number) => Promise<void>) => Promise<number>} */
async function repeat(step) {
  let rounds = 0;
  for (const end = Date.now() + 1000 * SECONDS; Date.now() < end; ) await step(++rounds);
  return rounds;
}

/** ioredis repeats a pipeline that is redirected as a whole, and fails one that is in part. */
async function pipelines() {
  const cluster = connect();
  await repeat(async (round) => {
    const pipeline = cluster.pipeline().incr("{a}one").get("{a}one").incr("{a}two");
    assert.deepEqual(await pipeline.exec(), [[null, round], [null, `${round}`], [null, round]]);
    const both = await cluster.multi().incr("{b}one").incr("{b}two").exec();
    assert.deepEqual(both, [[null, round], [null, round]]);
  });
}

async function jobs() {
  /** @type {number[]} */
  const done = [];
  const queue = new Queue("{jobs}", { connection: connect() });
  const work = async (/** @type {any} */ job) => void done.push(job.data.round);
  const worker = new Worker("{jobs}", work, { connection: connect(), concurrency: 4 });
  worker.on("error", (/** @type {Error} */ error) => assert.fail(error));
  const added = await repeat(async (round) => {
    await queue.add("job", { round }, { delay: round % 10 === 0 ? 200 : 0 });
  });
  const giveUp = Date.now() + 120_000;
  while ((await queue.getCompletedCount()) < added) {
    assert.ok(Date.now() < giveUp, `${done.length} of ${added} jobs are done`);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  assert.deepEqual([done.length, new Set(done).size], [added, added]);
}

pipelines()
  .then(jobs)
  .then(() => process.exit(0));
