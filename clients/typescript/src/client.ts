import { checkOptions, checkOptionsType, checkQueue } from './arguments.js';
import { Connection, type Limits, retry } from './connection.js';
import type { ConnectionOptions } from './options.js';
import { isRefusal } from './response.js';

/** Text and bytes are sent as they are, and other objects as JSON. */
export type Payload = string | Uint8Array | object;

export interface EnqueueOptions {
  /** Messages with one key are delivered in order if the queue's policy has an `order`. */
  key?: string | number | undefined;
  headers?: Record<string, unknown> | undefined;
  /** 0 to 9, highest first. */
  priority?: number | undefined;
  delaySeconds?: number | undefined;
  ttlSeconds?: number | undefined;
  /** The number of attempts, including the first. */
  maxRetries?: number | undefined;
  /** Deduplicates separate calls. Default: a random key, which deduplicates the retries of this call. */
  idempotencyKey?: string | number | undefined;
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
  const { payload, key, headers, priority, delaySeconds, ttlSeconds, maxRetries, idempotencyKey, ...unknown } = item;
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
    headers,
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

  #post(queue: string, body: object): Promise<unknown> {
    checkQueue(queue);
    return this.#retry((limits) => this.#connection.post(queue, 'messages', body, limits, { expect: Array.isArray(body) ? 'ids' : 'id' }));
  }

  #retry(attempt: (limits: Limits) => Promise<unknown>): Promise<unknown> {
    const limits = { timeoutMs: this.#connection.timeoutMs, deadline: performance.now() + this.#connection.retryMs };
    return retry(() => attempt(limits), limits);
  }
}
