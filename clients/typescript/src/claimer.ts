// A worker's claims. If a response is lost, the claim lasts until a reclaim has fetched its messages.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Connection, isTransient, type Limits, retry } from './connection.js';
import type { NixieError } from './errors.js';
import type { RawMessage } from './message.js';

const WAIT_SECONDS = 10; // below the timeouts of common proxies
const END_POLL_TRIES = 5;
const END_POLL_INTERVAL_MS = 200;
const END_POLL_TIMEOUT_MS = 1_000;
const RECLAIM_TIMEOUTS_MAX = 4; // the longest timeout of a reclaim, as a multiple of the client's
const LAST_RECLAIM_TIMEOUT_MS = 3_000; // in a shutdown

export interface Claimed extends RawMessage {
  lease: string;
  max_attempt_seconds?: number;
  updated_at: string;
  lease_expires_at: string;
}

export interface SettleResponse {
  results: unknown[];
  messages?: Claimed[];
}

interface ClaimState {
  /** The id of a request that may have claimed messages, and whose response has not arrived. */
  lostId?: string | undefined;
}

export class Claimer {
  constructor(
    private readonly connection: Connection,
    private readonly queue: string,
    private readonly fields: object,
    private readonly stopping: AbortSignal,
    private readonly onRetry: (error: NixieError) => void,
  ) {}

  /** Resolves to at most `count` messages. */
  claim(count: number): Promise<Claimed[]> {
    const state: ClaimState = {};
    return this.#reclaimOr(state, () => this.#poll(count, state));
  }

  /** Sends outcomes with a claim for their slots, which does not wait. If it is refused, the next poll meets the same error. */
  claimInSettle(items: object[], limits: Limits): { response: Promise<SettleResponse>; messages: Promise<Claimed[]> } {
    const id = randomUUID();
    const body = { items, claim: { ...this.fields, count: items.length } };
    const details = { expect: 'results', headers: { 'nixie-claim': id } };
    const response = this.connection.post(this.queue, 'settle', body, limits, details) as Promise<SettleResponse>;
    const messages = response.then(
      (answer) => answer.messages ?? [],
      (error: unknown) => (isTransient(error) ? this.#reclaimOr({ lostId: id }, () => []) : []),
    );
    return { response, messages };
  }

  /** Calls `next` if there is nothing to reclaim. It retries until the shutdown, and then tries once more to reclaim on each node. */
  async #reclaimOr(state: ClaimState, next: () => Claimed[] | Promise<Claimed[]>): Promise<Claimed[]> {
    const limits = { timeoutMs: this.connection.timeoutMs, signal: this.stopping };
    let timeouts = 1; // the response may be too large for the timeout on a slow link, so each timeout extends the next
    const attempt = async (): Promise<Claimed[]> => {
      const timeoutMs = timeouts * limits.timeoutMs;
      const sentAt = performance.now();
      const reclaimed = await this.#reclaim(state, { ...limits, timeoutMs }).finally(() => {
        const hasTimedOut = performance.now() - sentAt >= timeoutMs * 0.99; // a timer can fire slightly early
        if (hasTimedOut) timeouts = Math.min(timeouts + 1, RECLAIM_TIMEOUTS_MAX);
      });
      return reclaimed.length > 0 || this.stopping.aborted ? reclaimed : next();
    };
    try {
      if (!this.stopping.aborted) return await retry(attempt, limits, this.onRetry);
    } catch (error) {
      if (state.lostId === undefined) throw error;
    }
    return this.#reclaim(state, { timeoutMs: Math.min(limits.timeoutMs, LAST_RECLAIM_TIMEOUT_MS) }).catch(() => []);
  }

  async #poll(count: number, state: ClaimState): Promise<Claimed[]> {
    const seconds = this.connection.hasAnswered ? WAIT_SECONDS : 0; // confirms the address at once
    const id = randomUUID();
    const poll = new AbortController();
    const end = (): void => void this.#endPoll(poll);
    this.stopping.addEventListener('abort', end);
    try {
      const limits = { timeoutMs: seconds * 1000 + this.connection.timeoutMs, signal: poll.signal };
      const body = { ...this.fields, count, wait_seconds: seconds };
      const response = await this.connection.post(this.queue, 'claim', body, limits, {
        expect: 'messages',
        headers: { 'nixie-claim': id },
      });
      return (response as { messages: Claimed[] }).messages;
    } catch (error) {
      if (isTransient(error) || poll.signal.aborted) state.lostId = id;
      throw error;
    } finally {
      this.stopping.removeEventListener('abort', end);
      if (this.stopping.aborted) poll.abort(); // ends #endPoll
    }
  }

  /**
   * Asks the server to answer the poll, repeatedly because the request may overtake it. Closing the connection is the last resort: a proxy
   * may then drop the response, or keep the poll open.
   */
  async #endPoll(poll: AbortController): Promise<void> {
    try {
      for (let tries = 0; tries < END_POLL_TRIES; tries++) {
        await this.connection.delete(this.queue, 'polls', { timeoutMs: END_POLL_TIMEOUT_MS, background: true });
        await sleep(END_POLL_INTERVAL_MS, undefined, { signal: poll.signal });
      }
    } catch {
      // The poll has ended, or the server is unreachable.
    }
    poll.abort();
  }

  async #reclaim(state: ClaimState, limits: Limits): Promise<Claimed[]> {
    if (state.lostId === undefined) return [];
    let messages: Claimed[] = [];
    try {
      const details = { expect: 'results', headers: { 'nixie-reclaim': state.lostId } };
      const response = await this.connection.post(this.queue, 'settle', { items: [] }, limits, details);
      messages = (response as SettleResponse).messages ?? [];
    } catch (error) {
      if (isTransient(error)) throw error; // otherwise the queue was deleted, or the next claim meets the same error
    }
    state.lostId = undefined;
    return messages;
  }
}
