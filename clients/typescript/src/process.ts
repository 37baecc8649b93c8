// Defaults and checks for the options that clients, workers and reporters share.
import { hostname } from 'node:os';
import { isGeneratorFunction } from 'node:util/types';
import { truncate } from './failure.js';
import type { ProcessOptions } from './options.js';

const NAME_MAX_BYTES = 128;

export function identityOf(options: ProcessOptions): { name: string; version: string | undefined } {
  const version = options.version ?? process.env.NIXIE_WORKER_VERSION;
  return {
    name: truncate(options.name ?? (process.env.NIXIE_WORKER || `${hostname()}:${String(process.pid)}`), NAME_MAX_BYTES),
    version: version ? truncate(version, NAME_MAX_BYTES) : undefined,
  };
}

/** The returned function never throws. */
export function loggerOf({ warn = console.warn }: ProcessOptions): (message: string) => void {
  return (message) => {
    try {
      warn(`nixie: ${message}`);
    } catch {
      // A broken logger must not change the outcome of a message.
    }
  };
}

/** A generator would return without running, and so let each message succeed. */
export function checkHandler(handler: unknown): void {
  if (typeof handler !== 'function' || isGeneratorFunction(handler)) {
    throw new TypeError('the handler must be a function, and not a generator');
  }
}

/** Converts an option to milliseconds. Node.js timers overflow after 24 days. */
export function milliseconds(name: string, seconds: number): number {
  if (!(seconds >= 0)) throw new RangeError(`${name} must be a number that is not negative`);
  return Math.min(seconds * 1000, 2 ** 31 - 1);
}
