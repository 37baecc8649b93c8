import { setTimeout as sleep } from 'node:timers/promises';
import { checkOptions, checkOptionsType, checkQueue } from './arguments.js';
import { Connection, type Limits, retry } from './connection.js';
import type { ConnectionOptions } from './options.js';
import { milliseconds } from './process.js';
import { isOldNodeRefusal, isRefusal } from './response.js';
import { headersToSend, markNotFound, type MessageOutcome, outcomeOf, type RawOutcome, uidPath } from './uids.js';

const POLL_SECONDS = 10; // below the timeouts of common proxies
const POLL_INTERVAL_MIN_MS = 100; // a server that is shutting down answers at once

/** Text and bytes are sent as they are, and other objects as JSON. */
export type Payload = string | Uint8Array | object;

export interface EnqueueOptions {
  /** Messages with one key are delivered in order if the queue's policy has an `order`. */
  key?: string | number | undefined;
  /** Nixie's own headers are left out, so a handler can pass on those of its message. */
  headers?: Record<string, unknown> | undefined;
  /** 0 to 9, highest first. */
  priority?: number | undefined;
  delaySeconds?: number | undefined;
  ttlSeconds?: number | undefined;
  /** The number of attempts, including the first. */
  maxRetries?: number | undefined;
  /** Deduplicates separate calls. Default: a random key, which deduplicates the retries of this call. */
  idempotencyKey?: string | number | undefined;
  /** An address of up to 128 bytes for `outcome` and `cancelByUid`. It names the newest message that has it, and does not deduplicate. */
  uid?: string | undefined;
}

export interface OutcomeOptions {
  /** How long to wait until the message is done. It is rounded up, and may be `Infinity`. Default: 0. */
  waitSeconds?: number | undefined;
}

export interface BatchItem extends EnqueueOptions {
  payload: Payload;
}

export interface EnqueueResult {
  id: number;
  /** Nothing was stored, and `id` is that of an earlier message with the same `idempotencyKey`. */
  duplicate: boolean;
}

export interface MessageState {
  queue: string;
  status: 'pending' | 'processing' | 'succeeded' | 'dead' | 'parked' | 'discarded';
  /** The number of attempts that have failed. */
  retryCount: number;
  lastError: string | undefined;
}

interface RawState extends Pick<MessageState, 'queue' | 'status'> {
  retry_count: number;
  last_error: string | null;
  death?: object;
}

function checkId(id: number): void {
  if (!Number.isSafeInteger(id)) throw new TypeError('the ID must be the integer that enqueue returned');
}

/** JSON.stringify would turn a Promise, Blob, Map, Set or Headers into "{}", at any depth. */
function rejectOpaque(name: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
  const type = (value as { [Symbol.toStringTag]?: string })[Symbol.toStringTag];
  if (type) throw new TypeError(`${name ? `"${name}"` : 'a payload'} of type ${type} has no JSON form`);
  return value;
}

export function encodePayload(payload: Payload): { payload: string } | { payload_base64: string } {
  if (typeof payload === 'string') return { payload };
  if (payload instanceof ArrayBuffer) return { payload_base64: Buffer.from(payload).toString('base64') };
  if (ArrayBuffer.isView(payload)) {
    return { payload_base64: Buffer.from(payload.buffer, payload.byteOffset, payload.byteLength).toString('base64') };
  }
  const json = JSON.stringify(payload, rejectOpaque) as string | undefined;
  if (json === undefined) throw new TypeError(`a payload of type ${typeof payload} has no JSON form`);
  return { payload: json };
}

// The server validates the values that these two functions leave unchanged.
const roundUp = (seconds: unknown): unknown => (typeof seconds === 'number' ? Math.ceil(seconds) : seconds);
const keyText = (key: unknown): unknown => (Number.isSafeInteger(key) ? String(key) : key);

function itemOf(payload: Payload, options: EnqueueOptions): BatchItem {
  checkOptionsType(options);
  return { ...options, payload };
}

function encode(item: BatchItem, connection: Connection): object {
  if (Object(item) !== item) throw new TypeError('a batch item must be an object with a payload');
  const { payload, key, headers, priority, delaySeconds, ttlSeconds, maxRetries, idempotencyKey, uid, ...unknown } = item;
  // Without this check, a misspelled delay in JavaScript would deliver the message at once.
  for (const name of Object.keys(unknown)) throw new TypeError(`unknown option "${name}"`);
  // NaN and Infinity would be sent as null, which selects the default.
  for (const [name, value] of Object.entries({ priority, delaySeconds, ttlSeconds, maxRetries })) {
    if (typeof value === 'number' && !Number.isFinite(value)) throw new TypeError(`${name} must be a finite number`);
  }
  JSON.stringify({ headers }, rejectOpaque);
  return {
    ...encodePayload(payload),
    key: keyText(key),
    headers: headersToSend(headers, uid),
    priority,
    delay_seconds: roundUp(delaySeconds),
    ttl_seconds: roundUp(ttlSeconds),
    max_retries: maxRetries,
    idempotency_key: keyText(idempotencyKey) ?? connection.retryKey(),
  };
}

/** The response to a batch only counts its duplicates. IDs increase, so the new messages have the highest ones. */
function resultsOf(items: readonly BatchItem[], { ids, duplicates }: { ids: number[]; duplicates: number }): EnqueueResult[] {
  const stored = new Set([...new Set(ids)].sort((a, b) => b - a).slice(0, ids.length - duplicates));
  // A duplicate of an automatic key is a retry of this same call.
  return ids.map((id, index) => ({ id, duplicate: !stored.delete(id) && items[index]?.idempotencyKey != null }));
}

/** Enqueues and cancels messages. Requests are retried without creating duplicates. Idle connections do not keep the process alive. */
export class Client {
  readonly #connection: Connection;

  constructor(options: ConnectionOptions = {}) {
    checkOptions(options);
    this.#connection = new Connection(options);
  }

  /** Resolves to the message's ID once it is stored. */
  async enqueue(queue: string, payload: Payload, options: EnqueueOptions = {}): Promise<number> {
    return ((await this.#post(queue, encode(itemOf(payload, options), this.#connection))) as { id: number }).id;
  }

  /** Stores up to 1000 messages atomically. Resolves to their IDs, in order. */
  async enqueueBatch(queue: string, items: readonly BatchItem[]): Promise<number[]> {
    return (await this.enqueueBatchWithResults(queue, items)).map(({ id }) => id);
  }

  /** Like `enqueue`, but also reports a duplicate. */
  async enqueueWithResult(queue: string, payload: Payload, options: EnqueueOptions = {}): Promise<EnqueueResult> {
    return (await this.enqueueBatchWithResults(queue, [itemOf(payload, options)]))[0] as EnqueueResult;
  }

  /** Like `enqueueBatch`, but also reports duplicates. */
  async enqueueBatchWithResults(queue: string, items: readonly BatchItem[]): Promise<EnqueueResult[]> {
    if (typeof items.map !== 'function') throw new TypeError('a batch must be an array of objects with a payload');
    const body = items.map((item) => encode(item, this.#connection));
    return body.length === 0 ? [] : resultsOf(items, (await this.#post(queue, body)) as { ids: number[]; duplicates: number });
  }

  /** Cancels a pending message. Resolves to false if it is being processed, has finished or is not in the queue. */
  async cancel(queue: string, id: number): Promise<boolean> {
    checkQueue(queue);
    checkId(id);
    try {
      await this.#retry((limits) => this.#connection.delete(queue, `messages/${String(id)}`, limits, { expect: 'queue' }));
      return true;
    } catch (error) {
      if (!isRefusal(error, 404, 409)) throw error;
      return error.message.includes('is discarded'); // as in a retry after a lost response
    }
  }

  /** Resolves to undefined if no queue has the message, for example after its retention. The token needs the role `read`. */
  async state(id: number): Promise<MessageState | undefined> {
    checkId(id);
    try {
      const raw = (await this.#retry((limits) => this.#connection.get(`/messages/${String(id)}`, limits, { expect: 'queue' }))) as RawState;
      const isInDeadLetterQueue = raw.death && (raw.status === 'pending' || raw.status === 'processing');
      const status = isInDeadLetterQueue ? 'dead' : raw.status;
      return { queue: raw.queue, status, retryCount: raw.retry_count, lastError: raw.last_error ?? undefined };
    } catch (error) {
      if (isRefusal(error, 404)) return undefined;
      throw error;
    }
  }

  /**
   * Resolves to the state of the message with the uid as soon as it is done, or else at the end of the wait. Rejects with a
   * `MessageNotFoundError` if the uid is unknown. The token needs the role `track` or `read`.
   */
  async outcome(queue: string, uid: string, options: OutcomeOptions = {}): Promise<MessageOutcome> {
    checkQueue(queue);
    if (typeof options !== 'object') throw new TypeError('the options must be an object, such as { waitSeconds: 30 }');
    const { waitSeconds = 0, ...unknown } = options;
    for (const name of Object.keys(unknown)) throw new TypeError(`unknown option "${name}"`);
    if (typeof waitSeconds !== 'number' || !(waitSeconds >= 0)) throw new RangeError('waitSeconds must be a number that is not negative');
    const end = performance.now() + waitSeconds * 1000;
    for (;;) {
      const sentAt = performance.now();
      const outcome = await this.#pollOutcome(queue, uid, end);
      if (outcome.done || performance.now() >= end) return outcome;
      await sleep(Math.max(0, sentAt + POLL_INTERVAL_MIN_MS - performance.now()));
    }
  }

  /**
   * Cancels the pending message with the uid. Resolves to true if it is now discarded, and to false if it is being processed, has
   * succeeded or is dead. Rejects with a `MessageNotFoundError` if the uid is unknown. The token needs the role `track` or `operate`.
   */
  async cancelByUid(queue: string, uid: string): Promise<boolean> {
    checkQueue(queue);
    const path = uidPath(queue, uid);
    try {
      await this.#retry((limits) => this.#connection.deletePath(path, limits, { expect: 'queue' }));
      return true;
    } catch (error) {
      if (isOldNodeRefusal(error) || !isRefusal(error, 409)) throw markNotFound(error);
      return error.message.includes('is discarded'); // as in a retry after a lost response
    }
  }

  /** One request with its retries. Their period starts at the first failure, because the request itself waits. */
  async #pollOutcome(queue: string, uid: string, end: number): Promise<MessageOutcome> {
    const { timeoutMs, retryMs } = this.#connection;
    const limits = { timeoutMs, deadline: Infinity };
    const attempt = async (): Promise<unknown> => {
      const seconds = Math.min(POLL_SECONDS, Math.max(0, Math.ceil((end - performance.now()) / 1000)));
      const pollLimits = { timeoutMs: milliseconds('timeoutSeconds', seconds + timeoutMs / 1000) };
      try {
        return await this.#connection.get(uidPath(queue, uid, seconds), pollLimits, { expect: 'outcome', waits: seconds > 0 });
      } catch (error) {
        limits.deadline = Math.min(limits.deadline, performance.now() + retryMs);
        throw markNotFound(error);
      }
    };
    return outcomeOf((await retry(attempt, limits)) as RawOutcome);
  }

  #post(queue: string, body: object): Promise<unknown> {
    checkQueue(queue);
    return this.#retry((limits) => this.#connection.post(queue, 'messages', body, limits, { expect: Array.isArray(body) ? 'ids' : 'id' }));
  }

  #retry(attempt: (limits: Limits) => Promise<unknown>): Promise<unknown> {
    const limits = { timeoutMs: this.#connection.timeoutMs, deadline: performance.now() + this.#connection.retryMs };
    return retry(() => attempt(limits), limits);
  }
}
