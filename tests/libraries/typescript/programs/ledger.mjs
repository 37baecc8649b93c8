// A worker whose output is the tests' ledger. Its argument is the options as JSON, and each payload says what its job does.
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { runInNewContext } from 'node:vm';
import { PermanentError, work } from 'nixie';

class BadOrder extends PermanentError {}

function inner(message = 'disk full') {
  return new RangeError(message);
}

function other() {
  return new TypeError('second', { cause: new EvalError('hidden') });
}

function wrap(cause, depth) {
  return depth === 0 ? cause : wrap(new Error('wrapper', { cause }), depth - 1);
}

const thrown = {
  chain: () => wrap(inner(), 2),
  deep: () => wrap(inner(), 200),
  cycle() {
    const cause = inner();
    return (cause.cause = wrap(cause, 1));
  },
  aggregate: () => new AggregateError([wrap(inner(), 1), other()]),
  huge: () => wrap(inner(`disk full\n\n${'é'.repeat(20e6)}`), 1),
  quoting: () => inner(`disk full\n\n${other().stack}`),
  secret: () => Object.assign(inner(), { authorization: 'secret' }),
  marked: () => new PermanentError('give up', { cause: inner() }),
  subclass: () => new BadOrder('no such order'),
  realm: () => runInNewContext('new RangeError("other realm")'),
  timeout: () => new DOMException('too slow', 'TimeoutError'),
  unprintable: () => new Error('a\0b\ud800'),
  empty: () => new Error(),
  string: () => 'just text',
  object: () => ({ code: 7 }),
  undefined: () => undefined,
  proxy() {
    const { proxy, revoke } = Proxy.revocable({}, {});
    revoke();
    return proxy;
  },
};

async function handle(message) {
  const note = (event) => console.log(`${event} ${message.id}`);
  if (message.headers.echo) return console.log(`bytes ${Buffer.from(message.bytes()).toString('hex')} ${message.key}`);
  const job = message.json();
  note('start');
  message.signal.addEventListener('abort', () => note('aborted'));
  if (job.throws) throw thrown[job.throws]();
  while (job.gate && !existsSync(job.gate)) await sleep(10, null, job.cancellable ? { signal: message.signal } : { ref: false });
  note('done');
}

const { stopAfterStart, ...options } = JSON.parse(process.argv[2]);
const stop = new AbortController();
await work(
  'orders',
  (message) => {
    if (stopAfterStart) stop.abort();
    return handle(message);
  },
  stopAfterStart ? { ...options, signal: stop.signal } : options,
);
console.log('stopped');
