import { Connection, retry } from './connection.js';
import { describe } from './failure.js';
import type { ProcessOptions } from './options.js';
import { identityOf, loggerOf, milliseconds } from './process.js';

const PENDING_MAX = 256;
const NO_WAIT_MS = 30_000;
const WARNING_INTERVAL_MS = 30_000;

export interface ReporterOptions extends ProcessOptions {
  /** The longest time that a report delays its caller. Default: 1. */
  waitSeconds?: number | undefined;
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

  /**
   * Resolves when Nixie has the error, or after `waitSeconds`, while retries continue in the background. After such a timeout, calls
   * do not wait at all for 30 seconds, or until a report succeeds in time again.
   */
  async report(queue: string, messageId: string | number | undefined, error: unknown): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    try {
      const { connection, waitMs } = (this.#setup ??= {
        connection: new Connection(this.#options),
        waitMs: milliseconds('waitSeconds', this.#options.waitSeconds ?? 1),
      });
      if (!messageId) throw new Error('the message has no ID');
      if (this.#pending >= PENDING_MAX) throw new Error('too many reports are waiting for the server');
      const { name, version } = identityOf(this.#options);
      const body = { message_id: String(messageId), timestamp_ms: Date.now(), ...describe(error), worker: name, version };
      const sending = this.#send(connection, queue, body, waitMs);
      if (performance.now() < this.#nextWait) return;
      const timeout = new Promise<'timeout'>((resolve) => (timer = setTimeout(resolve, waitMs, 'timeout')));
      if ((await Promise.race([sending, timeout])) === 'timeout') this.#nextWait = performance.now() + NO_WAIT_MS;
    } catch (problem) {
      this.#warn(problem);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Never rejects. */
  async #send(connection: Connection, queue: string, body: object, waitMs: number): Promise<void> {
    const start = performance.now();
    const limits = { timeoutMs: connection.timeoutMs, deadline: start + connection.retryMs, background: true };
    this.#pending++;
    try {
      await retry(() => connection.post(queue, 'errors', body, limits), limits);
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
