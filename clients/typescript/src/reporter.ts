import { Connection, isTransient, retry } from './connection.js';
import { describe } from './failure.js';
import type { ProcessOptions } from './options.js';
import { identityOf, loggerOf, milliseconds } from './process.js';

const PENDING_MAX = 256;
const LATE_MS = 1_000;
const NO_WAIT_MS = 30_000;
const WARNING_INTERVAL_MS = 30_000;

export interface ReporterOptions extends ProcessOptions {
  /** The longest time that a report delays its caller. Default: 1. */
  waitSeconds?: number | undefined;
}

/** A timestamp selects the attempt. A prompt report needs none, so clock skew cannot mislead it. */
function withLateTimestamp(body: object): object {
  const failedAt = Date.now();
  return { toJSON: () => (Date.now() - failedAt < LATE_MS ? body : { ...body, timestamp_ms: failedAt }) };
}

/**
 * Sends the errors of messages that are consumed over another protocol. Nothing here throws or rejects: problems, including invalid
 * options, become warnings.
 */
export class Reporter {
  readonly #options: ReporterOptions;
  readonly #log: (message: string) => void;
  #setup: { connection: Connection; waitMs: number } | undefined;
  #pending = 0;
  #nextWait = 0;
  #nextWarning = 0;

  constructor(options: ReporterOptions = {}) {
    this.#options = options;
    this.#log = loggerOf(options);
  }

  /** The worker name and version in its reports. */
  get identity(): { name: string; version: string | undefined } {
    return identityOf(this.#options);
  }

  /**
   * Resolves when Nixie has the error, or after `waitSeconds`, while retries continue in the background. After such a timeout, calls
   * do not wait at all for 30 seconds, or until a report succeeds in time again. A `receipt`, such as a lease token, is tried before the ID.
   */
  async report(queue: string, messageId: string | number | undefined, error: unknown, receipt?: string): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    try {
      const { connection, waitMs } = (this.#setup ??= {
        connection: new Connection(this.#options),
        waitMs: milliseconds('waitSeconds', this.#options.waitSeconds ?? 1),
      });
      if (!messageId) throw new Error('the message has no ID');
      if (this.#pending >= PENDING_MAX) throw new Error('too many reports are waiting for the server');
      const { name, version } = this.identity;
      const fields = { ...describe(error), worker: name, version };
      const byId = withLateTimestamp({ ...fields, message_id: String(messageId) });
      const sending = this.#send(connection, queue, receipt ? { ...fields, receipt } : byId, byId, waitMs);
      if (performance.now() < this.#nextWait) return;
      const timeout = new Promise<'timeout'>((resolve) => (timer = setTimeout(resolve, waitMs, 'timeout')));
      if ((await Promise.race([sending, timeout])) === 'timeout') this.#nextWait = performance.now() + NO_WAIT_MS;
    } catch (problem) {
      this.#warn(problem);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Never rejects. A receipt is never ambiguous, but is refused once the delivery has ended. */
  async #send(connection: Connection, queue: string, preferred: object, fallback: object, waitMs: number): Promise<void> {
    const start = performance.now();
    const limits = { timeoutMs: connection.timeoutMs, deadline: start + connection.retryMs, background: true };
    const post = (body: object) => retry(() => connection.post(queue, 'errors', body, limits), limits);
    this.#pending++;
    try {
      await post(preferred).catch((problem: unknown) => {
        if (preferred === fallback || isTransient(problem)) throw problem;
        return post(fallback);
      });
      if (performance.now() - start < waitMs) this.#nextWait = 0;
    } catch (problem) {
      this.#warn(problem);
    } finally {
      this.#pending--;
    }
  }

  #warn(problem: unknown): void {
    if (performance.now() < this.#nextWarning) return;
    this.#nextWarning = performance.now() + WARNING_INTERVAL_MS;
    this.#log(`an error was not reported: ${describe(problem).error}`);
  }
}
