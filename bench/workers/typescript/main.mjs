// Enqueues empty jobs and runs a worker of Nixie or BullMQ. The output is that of the programs in bench/python_worker.py.
import process from 'node:process';

const [library, address] = process.argv.slice(2);
const [concurrency, jobs] = process.argv.slice(4).map(Number);
const queue = `jobs-${process.pid}`;
const marks = [Math.floor(jobs / 5), jobs - 1];

function job(number) {
  if (!marks.includes(number)) return;
  const { user, system } = process.cpuUsage();
  process.stdout.write(`mark ${process.uptime()} ${(user + system) / 1e6}\n`);
}

function* batches() {
  for (let start = 0; start < jobs; start += 1000) yield Array.from({ length: Math.min(1000, jobs - start) }, (_, i) => start + i);
}

if (library === 'nixie') {
  const { Client, work } = await import('../../../clients/typescript/build/esm/index.js');
  const client = new Client({ server: address });
  for (const numbers of batches())
    await client.enqueueBatch(
      queue,
      numbers.map((number) => ({ payload: { number } })),
    );
  await work(queue, async (message) => job(message.json().number), { server: address, concurrency });
} else {
  const { Queue, Worker } = await import('bullmq');
  const [host, port] = address.split(':');
  const connection = { host, port: Number(port) };
  const producer = new Queue(queue, { connection });
  for (const numbers of batches()) await producer.addBulk(numbers.map((number) => ({ name: 'job', data: { number } })));
  await new Worker(queue, async ({ data }) => job(data.number), { connection, concurrency, autorun: false }).run();
}
