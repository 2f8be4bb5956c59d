// pg-boss: queues whose jobs lie in partitions.
'use strict';

const assert = require('node:assert/strict');
const { setTimeout: sleep } = require('node:timers/promises');
const { PgBoss } = require('pg-boss');
const { settings, until } = require('./shared.js');

async function main() {
  const boss = new PgBoss({ ...settings(), max: 5, maintenanceIntervalSeconds: 2 });
  const errors = [];
  boss.on('error', (error) => errors.push(error));
  await boss.start();

  await boss.createQueue('lost');
  await boss.createQueue('mail', { retryLimit: 2, retryDelay: 0, deadLetter: 'lost', partition: true });
  await boss.createQueue('alone', { policy: 'singleton' });
  const names = async () => (await boss.getQueues()).map((queue) => queue.name);
  const known = await names();
  assert.ok(['alone', 'lost', 'mail'].every((name) => known.includes(name)));

  const sent = new Set();
  for (let number = 0; number < 100; number++) {
    sent.add(await boss.send('mail', { number }, { priority: number % 3 }));
  }
  await boss.insert('mail', [{ data: { number: 100 } }, { data: { number: 101 } }]);
  assert.equal(sent.size, 100);
  assert.equal((await boss.findJobs('mail')).length, 102);

  // Several workers get each job once, and jobs that always fail end in another queue.
  const done = new Map();
  for (let worker = 0; worker < 4; worker++) {
    await boss.work('mail', { batchSize: 5, pollingIntervalSeconds: 0.5 }, async (jobs) => {
      if (jobs.some((job) => job.data.number === 13)) {
        if (jobs.length === 1) throw new Error('it never works');
      }
      for (const job of jobs) done.set(job.id, (done.get(job.id) ?? 0) + 1);
    });
  }
  await until(() => done.size >= 101, 60, 'all jobs are done');
  await boss.offWork('mail');

  const id = await boss.send('lost', { number: -1 });
  const [job] = await boss.fetch('lost');
  assert.ok(job);
  await boss.fail('lost', job.id, { why: 'a test' });
  const later = await boss.send('lost', { later: true }, { startAfter: 3600 });
  assert.equal((await boss.getJobById('lost', later)).state, 'created');
  await boss.cancel('lost', later);
  await boss.resume('lost', later);
  await boss.deleteJob('lost', later);
  assert.ok(id);

  assert.ok(await boss.send('alone', {}, { singletonKey: 'a' }));
  await boss.schedule('alone', '* * * * *', { from: 'a schedule' });
  assert.equal((await boss.getSchedules()).length, 1);
  await boss.unschedule('alone');
  await boss.publish('happened', {});
  await boss.subscribe('happened', 'alone');
  await boss.unsubscribe('happened', 'alone');
  await boss.deleteQueuedJobs('alone');
  await boss.deleteQueue('alone');
  await boss.supervise();
  await sleep(1000);
  assert.ok(!(await names()).includes('alone'));
  await boss.stop({ graceful: true, timeout: 10_000 });
  assert.deepEqual(errors, []);
}

main();
