import { Connection, retry } from './connection.js';
import type { ConnectionOptions } from './options.js';

/** Text and bytes are sent as they are, and other objects as JSON. */
export type Payload = string | Uint8Array | object;

export interface EnqueueOptions {
  /** The ordering key. */
  key?: string | undefined;
  headers?: Record<string, unknown> | undefined;
  /** 0 to 9, highest first. */
  priority?: number | undefined;
  delaySeconds?: number | undefined;
  ttlSeconds?: number | undefined;
  /** The number of attempts, including the first. */
  maxRetries?: number | undefined;
  /** Deduplicates separate calls. Default: a random key, which deduplicates the retries of this call. */
  idempotencyKey?: string | undefined;
}

export interface BatchItem extends EnqueueOptions {
  payload: Payload;
}

/** JSON.stringify would turn a Promise, Blob, Map, Set or Headers into "{}", at any depth. */
function rejectOpaque(name: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
  const type = (value as { [Symbol.toStringTag]?: string })[Symbol.toStringTag];
  if (type) throw new TypeError(`${name ? `"${name}"` : 'a payload'} of type ${type} has no JSON form`);
  return value;
}

function encodePayload(payload: Payload): { payload: string } | { payload_base64: string } {
  if (typeof payload === 'string') return { payload };
  if (payload instanceof ArrayBuffer) return { payload_base64: Buffer.from(payload).toString('base64') };
  if (ArrayBuffer.isView(payload)) {
    return { payload_base64: Buffer.from(payload.buffer, payload.byteOffset, payload.byteLength).toString('base64') };
  }
  return { payload: JSON.stringify(payload, rejectOpaque) };
}

function encode(item: BatchItem, connection: Connection): object {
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
    key,
    headers,
    priority,
    delay_seconds: delaySeconds,
    ttl_seconds: ttlSeconds,
    max_retries: maxRetries,
    idempotency_key: idempotencyKey ?? connection.retryKey(),
  };
}

/** Enqueues messages. Requests are retried without creating duplicates. Idle connections do not keep the process alive. */
export class Client {
  readonly #connection: Connection;

  constructor(options: ConnectionOptions = {}) {
    this.#connection = new Connection(options);
  }

  /** Resolves to the message's ID once it is stored. */
  async enqueue(queue: string, payload: Payload, options: EnqueueOptions = {}): Promise<number> {
    return ((await this.#post(queue, encode({ ...options, payload }, this.#connection))) as { id: number }).id;
  }

  /** Stores up to 1000 messages atomically. Resolves to their IDs, in order. */
  async enqueueBatch(queue: string, items: readonly BatchItem[]): Promise<number[]> {
    const body = items.map((item) => encode(item, this.#connection));
    return items.length === 0 ? [] : ((await this.#post(queue, body)) as { ids: number[] }).ids;
  }

  #post(queue: string, body: object): Promise<unknown> {
    const connection = this.#connection;
    const limits = { timeoutMs: connection.timeoutMs, deadline: performance.now() + connection.retryMs };
    return retry(() => connection.post(queue, 'messages', body, limits), limits);
  }
}
