// One worker for several kinds of job. It needs the packages nixie, @opentelemetry/api and @opentelemetry/sdk-trace-node.
import { ConsoleSpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { Client, PermanentError, Postpone, work } from 'nixie';
import { traced, traceHeaders } from './tracing.mjs';

const client = new Client();

async function placeOrder(job, message) {
  // With the kind as the key, `protect` recognizes an outage of one kind of job.
  // With the idempotency key, a repeated attempt enqueues no second receipt.
  await client.enqueue('shop', { ...job, kind: 'receipt' },
    { key: 'receipt', headers: traceHeaders(), idempotencyKey: `receipt-${message.id}` });
}

function sendReceipt(job) {
  if (!job.email) throw new PermanentError('the order has no email address');
  console.log(`receipt to ${job.email}`);
}

function restock() {
  throw new Postpone(3600); // the supplier is closed
}

const jobs = new Map(Object.entries({ order: placeOrder, receipt: sendReceipt, restock }));

function handle(message) {
  const job = message.json();
  if (!jobs.has(job.kind)) throw new Error(`unknown kind of job: ${job.kind}`); // not permanent, because a newer worker may know it
  return jobs.get(job.kind)(job, message);
}

new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(new ConsoleSpanExporter())] }).register();
await work('shop', handle, { concurrency: 4, middleware: traced });
