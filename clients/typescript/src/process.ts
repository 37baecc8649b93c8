// Defaults and checks for the options that clients, workers and reporters share.
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { isGeneratorFunction, isGeneratorObject } from 'node:util/types';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { PermanentError } from './errors.js';
import { describe, truncate } from './failure.js';
import type { ProcessOptions } from './options.js';

const NAME_MAX_BYTES = 128;
const PROCESS_ID_KEY = 'nixie.processId';

/**
 * A random ID that tells the server which deliveries a crash of this process loses together. Environment data is shared by all copies of
 * this module and inherited by worker threads, but not by child processes.
 */
export const processId = (getEnvironmentData(PROCESS_ID_KEY) as string | undefined) ?? randomBytes(16).toString('hex');
setEnvironmentData(PROCESS_ID_KEY, processId);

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

export type ErrorLogger = (message: string, error: unknown) => void;

/** The returned function never throws. Only `logError` gets the error itself, whose properties can include credentials. */
export function errorLoggerOf({ warn, logError }: ProcessOptions & { logError?: ErrorLogger | undefined }): ErrorLogger {
  const logTrace: ErrorLogger = (message, thrown) => {
    const { error_class: name, error, detail = error } = describe(thrown);
    if (warn) warn(`${message}\n${detail}`);
    else console.error(message, Object.defineProperties(new Error(error), { name: { value: name }, stack: { value: detail } }));
  };
  return (message, error) => {
    try {
      (logError ?? logTrace)(`nixie: ${message}`, error);
    } catch {
      // A broken logger must not stop the worker.
    }
  };
}

/** A generator would return without running, and so let each message succeed. */
export function checkHandler(handler: unknown, name = 'handler'): void {
  if (typeof handler !== 'function' || isGeneratorFunction(handler)) {
    throw new TypeError(`the ${name} must be a function, and not a generator`);
  }
}

/** For a handler's return value, because a wrapper hides a generator function from `checkHandler`. */
export function refuseGenerator(returned: unknown): unknown {
  if (isGeneratorObject(returned)) throw new PermanentError('the handler returned a generator, whose code would never run');
  return returned;
}

/** Converts an option to milliseconds. Node.js timers overflow after 24 days. */
export function milliseconds(name: string, seconds: number): number {
  if (!(seconds >= 0)) throw new RangeError(`${name} must be a number that is not negative`);
  return Math.min(seconds * 1000, 2 ** 31 - 1);
}
