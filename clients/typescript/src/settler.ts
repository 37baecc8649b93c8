// A worker's settle requests. Successes from the same tick share one, so none waits for a timer, for I/O or for another request.
import { type Connection, isTransient, type Limits } from './connection.js';
import { isProxyRefusal, type Problem } from './response.js';

const BATCH_MAX = 100;
const BATCH_RESULTS_MAX = 1 << 20; // in characters

export interface Result {
  status?: string;
  error?: Problem;
  max_attempt_seconds?: number;
}

interface Batch {
  items: object[];
  /** The length of the handlers' results in the items. */
  size: number;
  limits: Limits;
  results: Promise<Result[]>;
}

export class Settler {
  #open: Batch | undefined;

  constructor(
    private readonly connection: Connection,
    private readonly queue: string,
    /** Sends outcomes with a claim, or resolves to undefined if the worker does not want one. */
    private readonly sendWithClaim: (items: object[], limits: Limits) => Promise<{ results: unknown[] } | undefined>,
  ) {}

  async send(items: object[], limits: Limits): Promise<Result[]> {
    const response = await this.connection.post(this.queue, 'settle', { items }, limits, { expect: 'results' });
    return (response as { results: Result[] }).results;
  }

  async sendAlone(item: object, limits: Limits): Promise<Result | undefined> {
    return (await this.send([item], limits))[0];
  }

  /** The first attempt to send outcomes may also claim for the slots that they free. */
  async sendFirst(items: object[], limits: Limits): Promise<Result[]> {
    const response = await this.sendWithClaim(items, limits);
    return response ? (response.results as Result[]) : this.send(items, limits);
  }

  /** A first attempt. If the batch is refused, for example for its size, the item is sent again alone. */
  async sendInBatch(item: Record<string, unknown>, limits: Limits): Promise<Result | undefined> {
    const batch = this.#batchFor(limits);
    const { items, results } = batch;
    if (typeof item.result === 'string') batch.size += item.result.length;
    const index = items.push(item) - 1;
    try {
      return (await results)[index];
    } catch (error) {
      if (items.length === 1 || limits.signal?.aborted || (isTransient(error) && !isProxyRefusal(error))) throw error;
      return this.sendAlone(item, limits);
    }
  }

  #batchFor(limits: Limits): Batch {
    const open = this.#open;
    const hasRoom = open && open.items.length < BATCH_MAX && open.size < BATCH_RESULTS_MAX;
    if (hasRoom && open.limits.timeoutMs === limits.timeoutMs && open.limits.signal === limits.signal) {
      return open;
    }
    const items: object[] = [];
    const results = new Promise<Result[]>((resolve) => {
      process.nextTick(() => {
        this.#open = undefined;
        resolve(this.sendFirst(items, limits));
      });
    });
    return (this.#open = { items, size: 0, limits, results });
  }
}
