// The HTTP client. URLs are relative to the page, so the console works under any proxy prefix.
import { count, sentence, syncClock } from '../lib/format';
import type { Method, Path, Reply } from './types';

/** Values for the path's placeholders. The remaining members form the query string. */
export type Params = Record<string, string | number | boolean | null | undefined>;

/** A cancellable operation of one or more requests. */
export interface Task {
  signal: AbortSignal;
  progress(text: string): void;
}

interface Options {
  /** A string is sent unchanged, which preserves the digits of its numbers. */
  body?: object | string;
  idempotencyKey?: string;
  etag?: string;
  task?: Task;
}

const TIMEOUT_MS = 30_000;
const UNREACHABLE = 'The server is not responding.';

export class ApiError extends Error {
  /** `status` is 0 if the server did not answer. */
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

export const hasStatus = (error: unknown, ...statuses: number[]): error is ApiError =>
  error instanceof ApiError && statuses.includes(error.status);

/** Resolves to null if the resource does not exist or the user may not read it. */
export const optional = <T>(request: Promise<T>) => request.catch((error) => (hasStatus(error, 403, 404) ? null : Promise.reject(error)));

export function urlOf(template: string, params: Params = {}) {
  const query = { ...params };
  const path = template.replace(/\{(\w+)\}/g, (_, name: string) => {
    const value = String(query[name]);
    delete query[name];
    // Proxies decode %2F, and browsers resolve dot segments.
    if (!/\/|^\.\.?$/.test(value)) return encodeURIComponent(value);
    query.path_name = value;
    return '-';
  });
  const url = new URL(`.${path}`, document.baseURI);
  for (const [name, value] of Object.entries(query)) if (value != null && value !== '') url.searchParams.set(name, String(value));
  return url.href;
}

function errorOf(status: number, text: string) {
  try {
    const { errors: [error] = [], detail } = JSON.parse(text);
    if (!error) return new ApiError(status, sentence(detail));
    return new ApiError(status, error.code === 'bad_filter' ? `Invalid filter: ${error.message}.` : `${error.field}: ${error.message}.`);
  } catch {
    return new ApiError(status, status >= 500 ? UNREACHABLE : `The request failed with status ${status}.`);
  }
}

async function send(method: Method, url: string, { body, idempotencyKey, etag, task }: Options) {
  task?.signal.throwIfAborted();
  const actor = localStorage.getItem('actor');
  const headers = new Headers({ Accept: 'application/json', 'Nixie-Progress': 'yes', 'Nixie-Traces': 'yes' });
  if (body) headers.set('Content-Type', 'application/json');
  if (actor) headers.set('Nixie-Actor', String.fromCharCode(...new TextEncoder().encode(actor)));
  if (idempotencyKey) headers.set('Idempotency-Key', idempotencyKey);
  if (etag) headers.set('If-Match', `"${etag}"`);

  let response, text;
  try {
    response = await fetch(url, {
      method: method.toUpperCase(),
      headers,
      body: typeof body === 'object' ? JSON.stringify(body) : body,
      cache: 'no-store',
      redirect: 'manual',
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    text = await response.text();
  } catch {
    throw new ApiError(0, UNREACHABLE);
  }
  // Nixie never redirects, but an authenticating proxy does when its session ends.
  if (response.type === 'opaqueredirect') throw new ApiError(401, 'Your session has ended.');
  if (!response.ok) throw errorOf(response.status, text);
  syncClock(Date.parse(response.headers.get('Date') ?? ''));
  return text;
}

export async function request<M extends Method, P extends Path<M>>(
  method: M,
  path: P,
  params?: Params,
  options: Options = {},
): Promise<Reply<P, M>> {
  const { task } = options;
  let reply = JSON.parse((await send(method, urlOf(path, params), options)) || '{}');
  while (reply.scan) {
    task?.progress(`Counting: ${count(reply.looked_at, 'message')} scanned, ${count(reply.matched, 'match', 'matches')} so far.`);
    reply = JSON.parse(await send('get', urlOf(`/scans/${reply.scan}`), { task }));
  }
  return reply;
}

export const get = <P extends Path<'get'>>(path: P, params?: Params, task?: Task) => request('get', path, params, { task });
export const getText = (path: string, params?: Params, task?: Task) => send('get', urlOf(path, params), { task });
export const post = <P extends Path<'post'>>(path: P, params: Params, body: object | string) => request('post', path, params, { body });
