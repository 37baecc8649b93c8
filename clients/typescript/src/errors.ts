// A registered symbol, unlike `instanceof`, also works if a program loads both the ES module and the CommonJS build.
const PERMANENT = Symbol.for('nixie.permanent');
const POSTPONE = Symbol.for('nixie.postpone');

const POSTPONE_SECONDS_MAX = 365 * 86400;

/** Thrown by a handler, this error or a subclass dead-letters the message without retries. */
export class PermanentError extends Error {
  static {
    Object.defineProperty(this.prototype, PERMANENT, { value: true });
  }
}

/** Thrown by a handler, this error returns the message to the queue for a delay, without using an attempt. */
export class Postpone extends Error {
  static {
    Object.defineProperty(this.prototype, POSTPONE, { value: true });
  }

  override readonly name = 'Postpone';
  readonly delaySeconds: number;

  constructor(delaySeconds: number) {
    if (!Number.isFinite(delaySeconds) || delaySeconds < 0 || delaySeconds > POSTPONE_SECONDS_MAX)
      throw new RangeError(`delaySeconds must be a number between 0 and 365 days, not ${String(delaySeconds)}`);
    super(`postponed for ${String(delaySeconds)} s`);
    this.delaySeconds = Math.ceil(delaySeconds);
  }
}

/** A request that Nixie refused or did not answer. */
export class NixieError extends Error {
  override readonly name = 'NixieError';
  /** The HTTP status, or undefined if there was no response. */
  readonly status: number | undefined;
  /** The title of Nixie's refusal, such as "no such queue". */
  readonly title: string | undefined;
  /** Whether the same request could succeed later. */
  readonly transient: boolean;
  /** The response's `Retry-After`, or 0. */
  readonly retryAfterSeconds: number;

  constructor(
    message: string,
    options: { status?: number; title?: string | undefined; transient: boolean; retryAfterSeconds?: number; cause?: unknown },
  ) {
    super(message, options);
    this.status = options.status;
    this.title = options.title;
    this.transient = options.transient;
    this.retryAfterSeconds = options.retryAfterSeconds ?? 0;
  }
}

/** The queue has no message with the uid, for example after its retention, or does not exist. */
export class MessageNotFoundError extends NixieError {}

export type ErrorClass = abstract new (...args: never[]) => unknown;

/** Never throws. */
export function isPostpone(thrown: unknown): thrown is Postpone {
  try {
    return POSTPONE in Object(thrown);
  } catch {
    return false;
  }
}

/** Never throws. */
export function isPermanent(thrown: unknown, classes: readonly ErrorClass[]): boolean {
  try {
    return PERMANENT in Object(thrown) || classes.some((type) => thrown instanceof type);
  } catch {
    return false;
  }
}
