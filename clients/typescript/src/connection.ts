// Requests to a server, or to the nodes of a cluster.
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import * as http from 'node:http';
import * as https from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SecureContextOptions, TLSSocket } from 'node:tls';
import { NixieError } from './errors.js';
import { lookup, prefetchAddresses } from './lookup.js';
import type { ConnectionOptions } from './options.js';
import { milliseconds, processId } from './process.js';
import { errorOf, foreignError, isNixieProblem, parseObject, type Response } from './response.js';
import { Semaphore } from './semaphore.js';

const REQUESTS_MAX = 128; // in flight; each needs its own socket
const IDLE_TIMEOUT_MS = 60_000; // below the server's default
const CANCEL_TIMEOUT_MS = 2_000;
const KEY_MARGIN_MS = 10_000;
const BACKOFF_MIN_MS = 100;
const BACKOFF_MAX_MS = 2_000;

interface Node {
  url: URL;
  agent: http.Agent;
}

interface Details {
  /** A member by which a successful response is recognized as Nixie's. */
  expect?: string;
  headers?: Record<string, string>;
  /** The server may hold the request, so it does not count toward the limit of requests in flight, where it would delay the others. */
  waits?: boolean;
}

interface Request extends Details {
  method: 'GET' | 'POST' | 'DELETE';
  path: string;
  body: unknown;
}

export interface Limits {
  /** The time for one node to respond. */
  timeoutMs: number;
  /** The time, on the clock of `performance.now()`, after which no retry starts. */
  readonly deadline?: number;
  /** Ends the retries. A response that the server is already sending is still returned. */
  signal?: AbortSignal;
  /** The request and its retries do not keep the process alive. */
  background?: boolean;
}

/** Whether repeating the request could give another result. */
export function isTransient(error: unknown): error is NixieError {
  return error instanceof NixieError && error.transient;
}

function parseAddress(address: string): URL {
  const text = address.includes('://') ? address : `http://${address}`;
  if (!/^https?:/i.test(text) || !URL.canParse(text)) throw new TypeError(`"${address}" is not the HTTP address of a Nixie server`);
  return new URL(text);
}

function readText(file: string | undefined): string | undefined {
  return file ? readFileSync(file, 'utf8').trim() : undefined;
}

/** The file need not hold a root, as in curl, Go and Java. Node.js ignores that option before 20.18 and 22.9. */
function readTrust(file: string | undefined): SecureContextOptions {
  const ca = readText(file);
  return ca ? { ca, allowPartialTrustChain: true } : {};
}

export function encodeQueue(queue: string): string {
  if (queue === '') throw new NixieError('the queue name is empty', { status: 422, transient: false });
  return encodeURIComponent(queue);
}

/** Proxies rewrite `%2F` and `..` in a path, so such names go into the parameter `path_name`, with "-" in their place. */
export function isRewrittenByProxies(name: string): boolean {
  return /\/|^[.-]*$/.test(name);
}

function pathOf(queue: string, route: string): string {
  const name = encodeQueue(queue);
  return isRewrittenByProxies(queue) ? `/queues/-/${route}?path_name=${name}` : `/queues/${name}/${route}`;
}

export class Connection {
  readonly timeoutMs: number;
  readonly retryMs: number;
  readonly #nodes: Node[];
  readonly #trust: SecureContextOptions;
  readonly #readToken: () => string | undefined;
  #authorization: Record<string, string>;
  #current = 0;
  #hasAnswered = false;
  readonly #requests = new Semaphore(REQUESTS_MAX);
  #lastOutage: { error: NixieError; at: number } | undefined;

  constructor(options: ConnectionOptions) {
    const { env } = process;
    this.timeoutMs = milliseconds('timeoutSeconds', options.timeoutSeconds ?? 15);
    this.retryMs = milliseconds('retrySeconds', options.retrySeconds ?? 30);
    // `nixie try` sets these variables. Its server has no TLS.
    if (env.NIXIE_TRY_SERVER) options = { server: env.NIXIE_TRY_SERVER, token: env.NIXIE_TRY_TOKEN ?? '', cacert: '' };
    const server = options.server ?? (env.NIXIE_SERVER || '127.0.0.1:8072');
    this.#trust = readTrust(options.cacert ?? env.NIXIE_CACERT);
    const agent = { keepAlive: true, timeout: IDLE_TIMEOUT_MS, lookup };
    this.#nodes = (typeof server === 'string' ? server.split(',') : server).map((address) => {
      const url = parseAddress(address.trim());
      return { url, agent: url.protocol === 'https:' ? new https.Agent({ ...agent, ...this.#trust }) : new http.Agent(agent) };
    });
    if (this.#nodes.length === 0) throw new TypeError('the list of Nixie servers is empty');
    const token = options.token ?? (options.tokenFile ? undefined : env.NIXIE_TOKEN || undefined);
    const tokenFile = options.tokenFile ?? env.NIXIE_TOKEN_FILE;
    this.#readToken = () => token?.trim() ?? readText(tokenFile);
    this.#authorization = this.#readAuthorization();
  }

  /** Until Nixie has answered, another server's response or an untrusted certificate is a configuration error, and then an outage. */
  get hasAnswered(): boolean {
    return this.#hasAnswered;
  }

  /** Resolves the names of all nodes before handlers can occupy the thread pool. */
  prefetchAddresses(): void {
    for (const { url } of this.#nodes) prefetchAddresses(url);
  }

  #readAuthorization(): Record<string, string> {
    const token = this.#readToken();
    if (token && /[^ -~]/.test(token)) throw new TypeError('the Nixie token must be one line of ASCII');
    return token ? { authorization: `Bearer ${token}` } : {};
  }

  /** A new idempotency key whose window covers one call: the first attempt, the retries, and a last attempt on each node. */
  retryKey(): string {
    const windowMs = this.retryMs + (1 + this.#nodes.length) * this.timeoutMs + KEY_MARGIN_MS;
    return `nixie-retry:${String(Math.ceil(windowMs / 1000))}:${randomUUID()}`;
  }

  /** Starts the request of a presence connection to the current node, on a socket of its own. */
  requestPresence(): http.ClientRequest {
    const { url } = this.#nodes[this.#current] as Node;
    const request = (url.protocol === 'https:' ? https : http).request(url, {
      method: 'PUT',
      path: `${url.pathname.replace(/\/$/, '')}/presence`,
      headers: { 'content-type': 'application/json', 'nixie-process': processId, ...this.#readAuthorization() },
      agent: false,
      lookup,
      ...this.#trust,
    });
    return request.on('socket', (socket) => {
      socket.unref().once('connect', () => request.end(JSON.stringify({ local_port: socket.localPort })));
    });
  }

  get(path: string, limits: Limits, details?: Details): Promise<unknown> {
    return this.#inTurn({ method: 'GET', path, body: undefined, ...details }, limits);
  }

  post(queue: string, route: string, body: unknown, limits: Limits, details?: Details): Promise<unknown> {
    return this.#inTurn({ method: 'POST', path: pathOf(queue, route), body, ...details }, limits);
  }

  delete(queue: string, route: string, limits: Limits, details?: Details): Promise<unknown> {
    return this.deletePath(pathOf(queue, route), limits, details);
  }

  deletePath(path: string, limits: Limits, details?: Details): Promise<unknown> {
    return this.#inTurn({ method: 'DELETE', path, body: undefined, ...details }, limits);
  }

  /** A request may wait for its turn beyond its deadline, unless all nodes have failed since the start of its retry period. */
  async #inTurn(request: Request, limits: Limits): Promise<unknown> {
    if (request.waits) return this.#withFailover(request, limits);
    const turn = this.#requests.acquire();
    try {
      if (turn) {
        await turn;
        if (limits.signal?.aborted) throw new NixieError('the request was cancelled', { transient: true });
        const { deadline = Infinity } = limits;
        const outage = this.#lastOutage;
        if (performance.now() > deadline && outage && outage.at >= deadline - this.retryMs) throw outage.error;
      }
      return await this.#withFailover(request, limits);
    } finally {
      this.#requests.release();
    }
  }

  /** Tries each node at most once. The node that responds also gets the next request. */
  async #withFailover(request: Request, limits: Limits): Promise<unknown> {
    const first = this.#current;
    let failure: NixieError | undefined;
    for (const offset of this.#nodes.keys()) {
      const index = (first + offset) % this.#nodes.length;
      try {
        return await this.#authorized(this.#nodes[index] as Node, request, limits);
      } catch (error) {
        if (!(error instanceof NixieError) || (error.status !== undefined && !error.transient)) throw error;
        if (error.status === 429) throw error; // a full queue is full on every node
        if (!failure?.transient) failure = error;
        if (limits.signal?.aborted) throw failure;
        if (this.#current === index) this.#current = (index + 1) % this.#nodes.length;
      }
    }
    this.#lastOutage = { error: failure as NixieError, at: performance.now() };
    throw this.#lastOutage.error;
  }

  /** After a 401, tries again if the token file has changed. */
  async #authorized(node: Node, request: Request, limits: Limits): Promise<unknown> {
    const used = this.#authorization.authorization;
    let response = await this.#send(node, request, limits);
    if (response.status === 401) {
      try {
        this.#authorization = this.#readAuthorization();
      } catch {
        // The token file is being replaced.
      }
      if (this.#authorization.authorization !== used) response = await this.#send(node, request, limits);
    }
    return this.#parse(response, request);
  }

  #parse(response: Response, { expect }: Request): unknown {
    const body = parseObject(response.text);
    const ok = response.status >= 200 && response.status < 300;
    const isOwn = body && (ok ? expect === undefined || expect in body : isNixieProblem(response.status, body));
    if (!isOwn) throw foreignError(response, this.#hasAnswered);
    this.#hasAnswered = true;
    if (!ok) throw errorOf({ ...body, status: response.status }, response.retryAfterSeconds);
    return body;
  }

  #send(node: Node, call: Request, limits: Limits): Promise<Response> {
    const { method, path, body, headers } = call;
    const { url, agent } = node;
    const { signal } = limits;
    const data = JSON.stringify(body);
    return new Promise((resolve, reject) => {
      const request = (url.protocol === 'https:' ? https : http).request(url, {
        method,
        path: url.pathname.replace(/\/$/, '') + path,
        headers: { 'content-type': 'application/json', 'nixie-process': processId, ...this.#authorization, ...headers },
        agent,
      });
      let finished = false;
      const finish = (): void => {
        finished = true;
        clearTimeout(timer);
        signal?.removeEventListener('abort', cancel);
      };
      const fail = (cause: NodeJS.ErrnoException): void => {
        if (finished) return;
        finish();
        const untrusted = Boolean((request.socket as TLSSocket | null)?.authorizationError);
        request.destroy();
        if (request.reusedSocket && (cause.code === 'ECONNRESET' || cause.code === 'EPIPE') && !signal?.aborted) {
          resolve(this.#send(node, call, limits)); // the server had closed the idle connection
        } else {
          reject(
            new NixieError(`${url.origin}: ${cause.message || String(cause.code)}`, { cause, transient: !untrusted || this.#hasAnswered }),
          );
        }
      };
      const expire = (): void => {
        // Each idle connection could cost another timeout.
        for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy();
        fail(new Error('no response in time'));
      };
      // Closing only the sending side ends a long poll, but still delivers messages that the server has just claimed for it.
      const cancel = (): void => {
        if (request.socket) request.socket.end();
        else request.destroy(); // nothing has been sent
        clearTimeout(timer);
        timer = setTimeout(expire, CANCEL_TIMEOUT_MS);
      };
      let timer = setTimeout(expire, limits.timeoutMs);
      if (limits.background) {
        timer.unref();
        request.on('socket', (socket) => socket.unref());
      }
      signal?.addEventListener('abort', cancel);
      request.on('error', fail).on('response', (response) => {
        const chunks: Buffer[] = [];
        response.on('error', fail).on('data', (chunk: Buffer) => chunks.push(chunk));
        response.on('end', () => {
          finish();
          const retryAfterSeconds = Number(response.headers['retry-after']) || 0;
          resolve({ status: response.statusCode ?? 0, text: Buffer.concat(chunks).toString(), retryAfterSeconds });
        });
      });
      request.end(data);
    });
  }
}

/** Repeats `attempt` after transient errors, with backoff, until the deadline or the signal. Then throws the last error. */
export async function retry<T>(attempt: () => Promise<T>, limits: Limits, onError?: (error: NixieError) => void): Promise<T> {
  for (let backoffMs = BACKOFF_MIN_MS; ; backoffMs = Math.min(2 * backoffMs, BACKOFF_MAX_MS)) {
    try {
      return await attempt();
    } catch (error) {
      if (!isTransient(error) || limits.signal?.aborted) throw error;
      const delayMs = Math.max(backoffMs * (0.5 + Math.random() / 2), Math.min(error.retryAfterSeconds * 1000, BACKOFF_MAX_MS));
      if (performance.now() + delayMs >= (limits.deadline ?? Infinity)) throw error;
      onError?.(error);
      await sleep(delayMs, undefined, { signal: limits.signal, ref: !limits.background }).catch(() => {
        throw error;
      });
    }
  }
}
