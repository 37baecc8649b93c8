// Checks for mistakes that the compiler cannot catch in a JavaScript program.
import type { ProcessOptions } from './options.js';
import { loggerOf } from './process.js';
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
  concurrency: true,
  leaseSeconds: true,
  graceSeconds: true,
  permanent: true,
  signal: true,
  waitSeconds: true,
} satisfies Record<keyof (WorkerOptions & ReporterOptions), true>);

/** Two names share a variant if they differ in case, in separators, or by one missing, wrong or moved letter. */
function variantsOf(name: string): string[] {
  const plain = name.toLowerCase().replace(/[-_]/g, '');
  return [plain, ...Array.from(plain, (_, index) => plain.slice(0, index) + plain.slice(index + 1))];
}

export function checkObject(name: string, value: unknown): void {
  if (typeof value !== 'object' || value === null) throw new TypeError(`${name} must be an object`);
}

/** Throws for a misspelled option. Other unknown names cause a warning, because a program may pass its whole configuration. */
export function checkOptions(options: ProcessOptions): void {
  checkObject('the options', options);
  for (const name of Object.keys(options).filter((name) => !OPTION_NAMES.includes(name))) {
    const variants = variantsOf(name);
    const intended = OPTION_NAMES.find((known) => !(known in options) && variantsOf(known).some((variant) => variants.includes(variant)));
    if (intended) throw new TypeError(`unknown option "${name}"; did you mean "${intended}"?`);
    loggerOf(options)(`ignoring the unknown option "${name}"`);
  }
}

/** An unset variable would otherwise name the queue "undefined". */
export function checkQueue(queue: unknown): void {
  if (typeof queue !== 'string' && typeof queue !== 'number') throw new TypeError(`the queue name must be a string, not ${typeof queue}`);
}
