// Checks for mistakes that the compiler cannot catch in JavaScript.
import type { ReporterOptions } from './reporter.js';
import type { WorkerOptions } from './worker.js';

// A program may pass one object to a client, a worker and a reporter.
const OPTION_NAMES = Object.keys({
  server: true,
  token: true,
  tokenFile: true,
  cacert: true,
  timeoutSeconds: true,
  retrySeconds: true,
  name: true,
  version: true,
  warn: true,
  logError: true,
  concurrency: true,
  leaseSeconds: true,
  graceSeconds: true,
  permanent: true,
  middleware: true,
  results: true,
  signal: true,
  waitSeconds: true,
} satisfies Record<keyof (WorkerOptions & ReporterOptions), true>);

const warnings = new Set<string>();

function warnOnce(message: string): void {
  if (!warnings.has(message)) process.emitWarning(message, 'NixieWarning');
  warnings.add(message);
}

export function checkOptionsType(options: unknown): void {
  if (options && typeof options !== 'object') throw new TypeError(`the options must be an object, not ${typeof options}`);
}

export function checkOptions(options: object): void {
  checkOptionsType(options);
  for (const name of typeof options === 'object' ? Object.keys(options) : []) {
    if (!OPTION_NAMES.includes(name)) warnOnce(`ignoring the unknown option "${name}"`);
  }
}

/** An unset variable would name the queue "undefined". */
export function checkQueue(queue: unknown): void {
  if (typeof queue !== 'string') throw new TypeError(`the queue name must be a string, not ${typeof queue}`);
}
