// 1. The worker polls for at most as many messages as it has free slots. A slot is free once its message is settled. A request that
//    frees all slots also claims for them, and they stay in use until that claim has ended.
// 2. A lease is extended from the claim until the server has the outcome.
// 3. Every request about a message carries its lease token, so it is safe to repeat.
import { setMaxListeners } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { checkOptions, checkQueue } from './arguments.js';
import { type Claimed, Claimer, type SettleResponse } from './claimer.js';
import { Connection, type Limits, retry } from './connection.js';
import { type ErrorClass, isPermanent, isPostpone, type NixieError } from './errors.js';
import { describe } from './failure.js';
import { Latch, pauseUntilAny } from './latch.js';
import { type Message, messageOf } from './message.js';
import type { ProcessOptions } from './options.js';
import { Presence } from './presence.js';
import { checkHandler, type ErrorLogger, errorLoggerOf, identityOf, loggerOf, milliseconds, refuseGenerator } from './process.js';
import { sendOrShorten } from './refusals.js';
import { errorOf } from './response.js';
import { resultMembers } from './results.js';
import { type Result, Settler } from './settler.js';
import { listen } from './signals.js';

const CLAIM_MAX = 1000;
const RELEASE_TIMEOUT_MS = 2_000;
const CANCEL_WAIT_MS = 2_000; // for a cancelled handler to end
const TIME_LIMIT_WAIT_MS = 1_000; // ends that wait after the time limit, within the server's grace of 2 seconds
const WARNING_INTERVAL_MS = 30_000;
const WARNINGS_MAX = 8; // different ones in that interval
const DUPLICATE_SIGNAL_MS = 500; // under `npm start`, one Ctrl-C arrives twice

/** The message succeeds when the handler returns, and the attempt fails when it throws. */
export type Handler = (message: Message) => unknown;

/** Runs instead of the handler. It calls the handler as `next`, and must await or return the result. */
export type Middleware = (message: Message, next: (message?: Message) => Promise<unknown>) => unknown;

export interface WorkerOptions extends ProcessOptions {
  /** The number of handlers that run at once. Default: 1. */
  concurrency?: number | undefined;
  /** The longest time after a crash until a message is delivered again. It does not limit a handler. Default: the queue's policy. */
  leaseSeconds?: number | undefined;
  /**
   * How long a shutdown waits for running handlers before it aborts their signals. Their messages return to the queue when they end, or
   * after two more seconds. Default: no limit.
   */
  graceSeconds?: number | undefined;
  /** Error classes that count as a PermanentError. */
  permanent?: readonly ErrorClass[] | undefined;
  /** Wraps the handler, for example in a span or a transaction. */
  middleware?: Middleware | undefined;
  /** Stores what the handler returns, for `Client.outcome`. It is encoded like a payload, and must be UTF-8 of at most 64 KiB. */
  results?: boolean | undefined;
  /** Receives the final failure of a message, with the thrown value. Default: `warn` if that is set, or else `console.error`. */
  logError?: ((message: string, error: unknown) => void) | undefined;
  /** Starts the shutdown, instead of SIGTERM and SIGINT. */
  signal?: AbortSignal | undefined;
}

interface Outcome {
  action: 'succeed' | 'fail' | 'release';
  /** For the log; it is not sent. */
  thrown?: unknown;
  [field: string]: unknown;
}

/** The release of a message whose handler was never called. Its delivery counts against no limit. */
const UNSTARTED: Outcome = { action: 'release', unstarted: true };

/** The queue's `max_attempt_seconds`, which can change while a handler runs. */
class TimeLimit {
  readonly #startedAt = performance.now();
  #seconds = Infinity;
  #timer: NodeJS.Timeout | undefined;
  onExceeded: ((seconds: number) => void) | undefined;

  /** Negative once the limit is exceeded. */
  get remainingMs(): number {
    return this.#startedAt + this.#seconds * 1000 - performance.now();
  }

  set(seconds: number | undefined): void {
    clearTimeout(this.#timer);
    this.#seconds = seconds ?? Infinity;
    if (seconds === undefined || !this.onExceeded) return;
    const remaining = Math.max(0, this.remainingMs / 1000);
    this.#timer = setTimeout(this.onExceeded, milliseconds('max_attempt_seconds', remaining), seconds);
  }

  end(): void {
    clearTimeout(this.#timer);
    this.onExceeded = undefined;
  }
}

/** Both times are from the server's clock, so the worker's clock does not matter. */
function leaseSecondsOf(claimed: Claimed): number {
  const parse = (time: string): number => Date.parse(`${time.replace(' ', 'T')}Z`);
  return Math.max(1, (parse(claimed.lease_expires_at) - parse(claimed.updated_at)) / 1000);
}

/** A call of a middleware's `next`. Because it is a subclass, `await` also goes through its `then`. */
class Call<T> extends Promise<T> {
  isObserved = false;

  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isObserved = true;
    return super.then(onValue, onError);
  }
}

/**
 * The attempt also depends on a call of `next` that the middleware has not awaited, so that a running or failed handler is never a success.
 * It resolves to the handler's return value, which a middleware need not pass on.
 */
function combine(middleware: Middleware, handler: Handler): Handler {
  return async (message) => {
    const calls: Call<unknown>[] = [];
    const ended = new Set<Call<unknown>>();
    let returned: unknown;
    await middleware(message, (passed = message) => {
      const call = new Call((resolve) => {
        resolve(Promise.resolve(passed).then(handler));
      });
      const end = (): unknown => ended.add(call);
      calls.push(call);
      call.then((value) => {
        returned = value;
        end();
      }, end);
      call.isObserved = false; // only the middleware's use counts
      return call;
    });
    await Promise.all(calls.filter((call) => !ended.has(call) || !call.isObserved));
    return returned;
  };
}

class Worker {
  readonly #handler: Handler;
  readonly #connection: Connection;
  readonly #warn: (message: string) => void;
  readonly #logError: ErrorLogger;
  readonly #warnings = new Set<string>();
  readonly #concurrency: number;
  readonly #graceMs: number;
  readonly #claimer: Claimer;
  readonly #settler: Settler;
  readonly #permanent: readonly ErrorClass[];
  readonly #storesResults: boolean;
  readonly #stopping = new Latch();
  readonly #graceEnded = new Latch();
  #usedSlots = 0; // can exceed the concurrency, because an outcome and its claim both count
  #wake: (() => void) | undefined;
  #graceTimer: NodeJS.Timeout | undefined;
  #stoppedAt = Infinity;
  #nextWarning = 0;
  #failure: { error: unknown } | undefined;

  constructor(
    readonly queue: string,
    handler: Handler,
    options: WorkerOptions,
  ) {
    const { concurrency = 1, leaseSeconds, graceSeconds = Infinity, permanent = [], middleware, results = false } = options;
    checkQueue(queue);
    checkHandler(handler);
    if (middleware !== undefined) checkHandler(middleware, 'middleware');
    if (typeof permanent.every !== 'function' || !permanent.every((type) => typeof type === 'function'))
      throw new TypeError('permanent must be a list of classes');
    if (!Number.isInteger(concurrency) || concurrency < 1) throw new RangeError('concurrency must be a positive integer');
    const { name, version } = identityOf(options);
    this.#connection = new Connection(options);
    this.#handler = middleware ? combine(middleware, handler) : handler;
    this.#warn = loggerOf(options);
    this.#logError = errorLoggerOf(options);
    this.#concurrency = concurrency;
    this.#graceMs = milliseconds('graceSeconds', graceSeconds);
    const fields = { lease_seconds: leaseSeconds, worker: name, worker_version: version };
    this.#claimer = new Claimer(this.#connection, queue, fields, this.#stopping.signal, this.#warnOfRetry);
    this.#settler = new Settler(this.#connection, queue, this.#sendWithClaim);
    this.#permanent = permanent;
    this.#storesResults = results;
    setMaxListeners(0, this.#stopping.signal, this.#graceEnded.signal);
  }

  /** The first signal starts the shutdown, and a later one ends its grace period. */
  readonly onSignal = (): void => {
    if (performance.now() - this.#stoppedAt > DUPLICATE_SIGNAL_MS) this.#graceEnded.set();
    this.stop();
  };

  readonly stop = (): void => {
    this.#stoppedAt = Math.min(this.#stoppedAt, performance.now());
    this.#graceTimer ??= setTimeout(() => {
      this.#graceEnded.set();
    }, this.#graceMs);
    this.#stopping.set();
    this.#wake?.();
  };

  async run(): Promise<void> {
    const presence = new Presence(this.#connection);
    try {
      this.#connection.prefetchAddresses();
      await presence.start();
      while (!this.#stopping.isSet) {
        const free = this.#concurrency - this.#usedSlots;
        if (free > 0) {
          for (const claimed of await this.#claimer.claim(Math.min(free, CLAIM_MAX))) this.#start(claimed);
        } else {
          await this.#nextWake();
          await setImmediate(); // Node delivers a pending signal only after the responses that are ready with it
        }
      }
    } finally {
      this.stop();
      while (this.#usedSlots > 0) await this.#nextWake();
      clearTimeout(this.#graceTimer);
      presence.end();
    }
    if (this.#failure) throw this.#failure.error;
  }

  /** An unexpected error stops the worker. As an unhandled rejection, the application could ignore it. */
  readonly #fail = (error: unknown): void => {
    this.#failure ??= { error };
    this.stop();
  };

  readonly #warnOfRetry = (error: NixieError): void => {
    if (performance.now() >= this.#nextWarning) {
      this.#nextWarning = performance.now() + WARNING_INTERVAL_MS;
      this.#warnings.clear();
    }
    if (this.#warnings.has(error.message) || this.#warnings.size === WARNINGS_MAX) return;
    this.#warnings.add(error.message);
    this.#warn(`${error.message}; retrying`);
  };

  #nextWake(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve));
  }

  #useSlots(count: number, task: Promise<void>): void {
    this.#usedSlots += count;
    void task.catch(this.#fail).finally(() => {
      this.#usedSlots -= count;
      this.#wake?.();
    });
  }

  #start(claimed: Claimed): void {
    this.#useSlots(1, this.#process(claimed));
  }

  /**
   * A claim must first wait for pending signals, and another running handler could delay the outcomes meanwhile. A request that must time
   * out early, within a short lease, carries no claim either.
   */
  readonly #sendWithClaim = async (items: object[], limits: Limits): Promise<SettleResponse | undefined> => {
    if (items.length < this.#concurrency || limits.timeoutMs < this.#connection.timeoutMs) return undefined;
    // A signal that arrived while a handler blocked is delivered between these two.
    await setImmediate();
    await setImmediate();
    if (this.#stopping.isSet) return undefined;
    const { response, messages } = this.#claimer.claimInSettle(items, limits);
    const start = async (): Promise<void> => {
      const all = await messages;
      // The outcomes are logged first, because a handler may block or crash the process.
      await new Promise((resolve) => {
        process.nextTick(resolve);
      });
      for (const claimed of all) this.#start(claimed);
    };
    this.#useSlots(items.length, start());
    return response;
  };

  async #process(claimed: Claimed): Promise<void> {
    const cancelled = new AbortController();
    const settled = new Latch();
    const timeLimit = new TimeLimit();
    let handled = false;
    const extending = this.#keepLease(claimed, timeLimit, settled, () => {
      if (!handled) cancelled.abort(new Error('the lease was lost'));
    }).catch(this.#fail);
    const outcome = this.#stopping.isSet ? UNSTARTED : await this.#handle(claimed, timeLimit, cancelled);
    handled = true;
    await this.#sendOutcome(claimed, outcome);
    settled.set();
    await extending;
  }

  async #sendOutcome(claimed: Claimed, { thrown, ...action }: Outcome): Promise<void> {
    const subject = `message ${String(claimed.id)}`;
    try {
      const limits = this.#outcomeLimits(claimed);
      let attempts = 0;
      const send = async (): Promise<string | undefined> => {
        const item = { id: claimed.id, lease: claimed.lease, ...action };
        let result: Result | undefined;
        if (attempts++ > 0) result = await this.#settler.sendAlone(item, limits);
        else if (action.action === 'succeed') result = await this.#settler.sendInBatch(item, limits);
        else [result] = await this.#settler.sendFirst([item], limits);
        if (result?.error) throw errorOf(result.error);
        return result?.status;
      };
      const sendEmpty = (): Promise<unknown> => this.#settler.send([], limits);
      const warn = (text: string): void => {
        this.#warn(`${subject}: ${text}`);
      };
      const status = await retry(() => sendOrShorten(action, send, sendEmpty, warn), limits, this.#warnOfRetry);
      if (status === 'dead' || status === 'discarded') {
        this.#logError(`${subject} failed for the last time, and is ${status}`, thrown);
      }
    } catch (error) {
      const text = `${subject}: "${action.action}" was not confirmed: ${describe(error).error}`;
      // A failure may have been final.
      if (action.action === 'fail') this.#logError(text, thrown);
      else this.#warn(text);
    }
  }

  /**
   * Runs the handler until it ends. The end of the time limit or the grace period cancels it and fixes the outcome, and it is then
   * abandoned after a short wait.
   */
  async #handle(claimed: Claimed, timeLimit: TimeLimit, cancelled: AbortController): Promise<Outcome> {
    let onGraceEnded = (): void => undefined;
    let fixedOutcome: Outcome | undefined;
    let abandonTimer: NodeJS.Timeout | undefined;
    try {
      return await new Promise<Outcome>((resolve, reject) => {
        const cancel = (reason: string, outcome: Outcome): void => {
          if (fixedOutcome) return;
          fixedOutcome = outcome;
          timeLimit.end();
          abandonTimer = setTimeout(resolve, Math.max(0, Math.min(CANCEL_WAIT_MS, timeLimit.remainingMs + TIME_LIMIT_WAIT_MS)), outcome);
          cancelled.abort(new Error(reason));
        };
        onGraceEnded = () => {
          cancel('the worker is shutting down', { action: 'release' });
        };
        this.#graceEnded.listeners.add(onGraceEnded);
        timeLimit.onExceeded = (seconds) => {
          const error = `the attempt exceeded the time limit of ${String(seconds)} s`;
          this.#warn(`message ${String(claimed.id)} failed: ${error}`);
          cancel(error, { action: 'fail', error_class: 'attempt_timeout', error, thrown: new Error(error) });
        };
        timeLimit.set(claimed.max_attempt_seconds);
        const handler = this.#handler; // as a method, its frame would be named after this class
        Promise.resolve(handler(messageOf(this.queue, claimed, cancelled.signal)))
          .then(refuseGenerator)
          .then((returned) => {
            // A handler that has lost its lease may have stopped early.
            resolve(fixedOutcome ?? (cancelled.signal.aborted ? { action: 'release' } : this.#success(claimed, returned)));
          }, reject);
      });
    } catch (error) {
      if (fixedOutcome) return fixedOutcome;
      if (isPostpone(error)) return { action: 'release', delay_seconds: error.delaySeconds };
      // An error that follows the cancellation is not the message's fault.
      if (cancelled.signal.aborted) return { action: 'release' };
      const failure = describe(error);
      this.#warn(`message ${String(claimed.id)} failed: ${failure.error_class}: ${failure.error}`);
      return { action: 'fail', ...failure, permanent: isPermanent(error, this.#permanent), thrown: error };
    } finally {
      timeLimit.end();
      clearTimeout(abandonTimer);
      this.#graceEnded.listeners.delete(onGraceEnded);
    }
  }

  #success(claimed: Claimed, returned: unknown): Outcome {
    if (!this.#storesResults) return { action: 'succeed' };
    const warn = (text: string): void => {
      this.#warn(`message ${String(claimed.id)}: ${text}`);
    };
    return { action: 'succeed', ...resultMembers(returned, warn) };
  }

  /**
   * Extends the lease after each third of it, and at once when the shutdown begins, until `settled`. Calls `onLost` if the server
   * refuses, or has not confirmed an extension for the length of the lease.
   */
  async #keepLease(claimed: Claimed, timeLimit: TimeLimit, settled: Latch, onLost: () => void): Promise<void> {
    const seconds = leaseSecondsOf(claimed);
    const stopping = this.#stopping;
    let expiry = setTimeout(onLost, seconds * 1000);
    let announced = stopping.isSet;
    const extend = async (limits: Limits): Promise<void> => {
      const sentAt = performance.now();
      announced = stopping.isSet;
      const item = { id: claimed.id, lease: claimed.lease, action: 'extend', lease_seconds: seconds, stopping: announced };
      const result = await this.#settler.sendAlone(item, limits);
      timeLimit.set(result?.max_attempt_seconds);
      if (result?.error) throw errorOf(result.error);
      clearTimeout(expiry);
      expiry = setTimeout(onLost, Math.max(0, sentAt + seconds * 1000 - performance.now()));
    };
    try {
      for (;;) {
        await pauseUntilAny((seconds * 1000) / 3, announced ? [settled] : [settled, stopping]);
        if (settled.isSet) return;
        const limits = { timeoutMs: this.#timeoutMs(claimed), signal: settled.signal };
        await retry(() => extend(limits), limits, this.#warnOfRetry);
      }
    } catch {
      onLost();
    } finally {
      clearTimeout(expiry);
    }
  }

  /** An outcome is retried without a limit while the worker runs, for `retrySeconds` in a shutdown, and briefly after the grace period. */
  #outcomeLimits(claimed: Claimed): Limits {
    const now = performance.now();
    if (this.#graceEnded.isSet) return { timeoutMs: RELEASE_TIMEOUT_MS, deadline: now + RELEASE_TIMEOUT_MS };
    const deadline = (): number => Math.max(now, this.#stoppedAt) + this.#connection.retryMs;
    return {
      timeoutMs: this.#timeoutMs(claimed),
      signal: this.#graceEnded.signal,
      get deadline() {
        return deadline();
      },
    };
  }

  /** Leaves time to try another node within the lease. */
  #timeoutMs(claimed: Claimed): number {
    return Math.min(this.#connection.timeoutMs, Math.max(1000, (leaseSecondsOf(claimed) * 1000) / 3));
  }
}

/**
 * Calls the handler for each message of the queue. Resolves after a graceful shutdown. Rejects, also after one, if the server refuses
 * a claim for a reason that retrying cannot fix, such as a wrong token.
 */
export async function work(queue: string, handler: Handler, options: WorkerOptions = {}): Promise<void> {
  checkOptions(options);
  const { signal } = options;
  if (signal && typeof signal.addEventListener !== 'function') throw new TypeError('signal must be an AbortSignal');
  const worker = new Worker(queue, handler, options);
  if (signal?.aborted) return;
  if (signal) signal.addEventListener('abort', worker.stop);
  const stopListening = signal ? undefined : listen(worker.onSignal);
  try {
    await worker.run();
  } finally {
    signal?.removeEventListener('abort', worker.stop);
    stopListening?.();
  }
}
