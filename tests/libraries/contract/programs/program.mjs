// The TypeScript library's side of the contract in ../README.md.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, open } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import * as nixie from '../../../../clients/typescript/build/esm/index.js';

const FIELDS = {
  delay: 'delaySeconds',
  ttl: 'ttlSeconds',
  timeout: 'timeoutSeconds',
  retry: 'retrySeconds',
  lease: 'leaseSeconds',
  grace: 'graceSeconds',
  max_retries: 'maxRetries',
  idempotency_key: 'idempotencyKey',
};

class PaymentError extends Error {}

const emit = (line) => console.log(JSON.stringify(line));

console.error = (...parts) => console.warn('ERROR', ...parts);

function charge(text = 'card declined') {
  return new PaymentError(text);
}

async function handle(message) {
  const { id, queue, attempt, key = null, headers } = message;
  const bytes = Buffer.from(message.bytes());
  emit({ event: 'start', id, queue, attempt, key, headers, hex: bytes.toString('hex') });
  const [job, argument, last] = bytes.toString().split(' ');
  if (job === 'fail') throw charge();
  if (job === 'huge') throw charge('é'.repeat(4_500_000));
  if (job === 'permanent') throw new nixie.PermanentError('', { cause: charge() });
  if (job === 'postpone' && attempt === 1) throw new nixie.Postpone(Number(argument));
  while (job === 'gate' && !existsSync(argument)) await sleep(20);
  if (job === 'occupy') {
    execFileSync('mkfifo', ['pipe']);
    for (let i = 0; i < 64; i++) open('pipe', () => {});
  }
  if (job === 'limits') {
    emit({ event: 'limits', retry_count: message.retryCount, max_retries: message.maxRetries });
    throw charge();
  }
  if (job === 'block') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, argument * 1000);
  if (job === 'watch') {
    await once(message.signal, 'abort');
    emit({ event: 'cancelled', id });
    throw message.signal.reason;
  }
  if (job === 'rollback') {
    await once(message.signal, 'abort');
    emit({ event: 'cancelled', id });
    await sleep(argument * 1000);
    emit({ event: 'end', id });
    if (last === 'fail') throw charge();
  }
  if (job === 'return') return resultFor(argument, last);
}

function resultFor(kind, argument) {
  if (kind === 'json') return JSON.parse(argument);
  if (kind === 'hex') return Buffer.from(argument, 'hex');
  if (kind === 'size') return 'é'.repeat(argument >> 1) + 'x'.repeat(argument % 2);
  if (kind === 'not-unicode') return '\ud800';
  if (kind === 'throwing') return { toJSON: () => JSON.parse('') };
  const cycle = [];
  cycle.push(cycle);
  return cycle;
}

async function trace(message, next) {
  if (message.text() === 'reject') throw new nixie.PermanentError('rejected by the middleware');
  try {
    await next(message);
  } catch (error) {
    emit({ event: 'middleware', id: message.id, failed: true });
    throw error;
  }
  emit({ event: 'middleware', id: message.id, failed: false });
}

const renamed = (fields) => Object.fromEntries(Object.entries(fields).map(([name, value]) => [FIELDS[name] ?? name, value]));
const itemOf = ({ text, hex, json, ...fields }) => ({ payload: hex === undefined ? (text ?? json) : Buffer.from(hex, 'hex'), ...renamed(fields) });
const resultOf = ({ id, duplicate }) => [id, duplicate];

let connection, client, reporter;
const calls = {
  connect(options) {
    client = new nixie.Client((connection = renamed(options)));
  },
  async enqueue({ queue, job }) {
    const { payload, ...options } = itemOf(job);
    return resultOf(await client.enqueueWithResult(queue, payload, options));
  },
  batch: async ({ queue, jobs }) => (await client.enqueueBatchWithResults(queue, jobs.map(itemOf))).map(resultOf),
  cancel: ({ queue, id }) => client.cancel(queue, id),
  async state({ id }) {
    const state = await client.state(id);
    return state && [state.queue, state.status, state.retryCount, state.lastError ?? null];
  },
  async outcome({ queue, uid, wait }) {
    const { resultOmitted, errorClass, errorDetail, outboxBehind, ...rest } = await client.outcome(queue, uid, { waitSeconds: wait });
    return { ...rest, result_omitted: resultOmitted, error_class: errorClass, error_detail: errorDetail, outbox_behind: outboxBehind };
  },
  cancel_uid: ({ queue, uid }) => client.cancelByUid(queue, uid),
  report: ({ queue, message_id, wait }) =>
    (reporter ??= new nixie.Reporter({ ...connection, waitSeconds: wait })).report(queue, message_id, charge()),
  handle: ({ text }) => handle(nixie.createMessage(text)),
  work: ({ queue, middleware, ...options }) => nixie.work(queue, handle, { ...connection, ...renamed(options), middleware: middleware && trace }),
  async work_together({ queues }) {
    const stopping = new AbortController();
    process.on('SIGTERM', () => stopping.abort());
    const options = { ...connection, concurrency: 2, leaseSeconds: 3600, signal: stopping.signal };
    await Promise.all(queues.map((queue) => nixie.work(queue, handle, options)));
  },
};

for await (const line of createInterface(process.stdin)) {
  const { call, ...request } = JSON.parse(line);
  try {
    emit({ result: (await calls[call](request)) ?? null });
  } catch (error) {
    const refusal = error instanceof nixie.MessageNotFoundError ? 'not_found' : 'refused';
    emit({ error: error.message, kind: error.transient ? 'unavailable' : error.status ? refusal : 'other', status: error.status });
  }
  if (call.startsWith('work')) process.exit();
}
