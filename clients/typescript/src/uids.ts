// A uid is an address that a producer chooses for its message.
import { encodeQueue, isRewrittenByProxies } from './connection.js';
import { MessageNotFoundError } from './errors.js';
import { isRefusal } from './response.js';

const UID_HEADER = 'nixie-uid';
const UID_MAX_BYTES = 128;

export interface MessageOutcome {
  id: number;
  /** A message stays `dead` in a dead-letter queue until it is redriven. */
  state: 'pending' | 'processing' | 'succeeded' | 'dead' | 'discarded';
  /** The message has succeeded, died or been discarded. */
  done: boolean;
  /** What the handler returned, as text or JSON, if its worker has the option `results`. */
  result: string | undefined;
  /** Why a result is missing: `too_large`, `disk_full`, `lost` or `masked`. */
  resultOmitted: string | undefined;
  /** The newest failure, also if a later attempt has succeeded. */
  error: string | undefined;
  errorClass: string | undefined;
  /** Usually the stack trace. */
  errorDetail: string | undefined;
  /** Present if the server could not read an outbox to its end, so that a newer message with the uid may wait there. */
  outboxBehind?: true;
}

export interface RawOutcome {
  id: number;
  status: string;
  outcome: 'succeeded' | 'dead' | 'discarded' | null;
  result?: string;
  result_omitted?: string;
  last_error: string | null;
  error_class?: string;
  detail?: string;
  outbox_behind?: true;
}

export function outcomeOf(raw: RawOutcome): MessageOutcome {
  return {
    id: raw.id,
    state: raw.outcome ?? (raw.status === 'processing' ? 'processing' : 'pending'),
    done: raw.outcome !== null,
    result: raw.result,
    resultOmitted: raw.result_omitted,
    error: raw.last_error ?? undefined,
    errorClass: raw.error_class,
    errorDetail: raw.detail?.replace(/^(nixie-task .*\n)?(nixie-(application|host) .*\n)+/, '$1'), // those lines are for the server
    ...(raw.outbox_behind && { outboxBehind: true }),
  };
}

/** The server would take an invalid uid for an ordinary header. */
function checkUid(uid: unknown): void {
  if (typeof uid !== 'string') throw new TypeError(`the uid must be a string, not ${typeof uid}`);
  if (uid === '' || Buffer.byteLength(uid) > UID_MAX_BYTES || uid.includes('\0') || /\p{Surrogate}/u.test(uid)) {
    throw new RangeError(`the uid must be 1 to ${String(UID_MAX_BYTES)} bytes of UTF-8 without NUL`);
  }
}

/** Such a header tells Nixie about one message, and would misidentify a message to which a handler passes it on. */
const isReserved = (name: string): boolean => /^(x-)?nixie-/.test(name) && name !== 'nixie-due';

/** The headers of a new message. */
export function headersToSend(headers: unknown, uid: string | undefined): object | undefined {
  if (uid != null) checkUid(uid);
  else if (headers == null) return undefined;
  const plain: unknown = JSON.parse(JSON.stringify(headers ?? {})); // applies toJSON
  if (typeof plain !== 'object' || plain === null || Array.isArray(plain)) throw new TypeError('headers must be an object');
  const own = Object.fromEntries(Object.entries(plain).filter(([name]) => !isReserved(name)));
  return uid == null ? own : { ...own, [UID_HEADER]: uid };
}

/** On this route, `path_name` can replace only the uid, and not the queue's name. */
export function uidPath(queue: string, uid: string, waitSeconds = 0): string {
  checkUid(uid);
  const isRewritten = isRewrittenByProxies(uid);
  const query = isRewritten ? [`path_name=${encodeURIComponent(uid)}`] : [];
  if (waitSeconds > 0) query.push(`wait=${String(waitSeconds)}`);
  const path = `/queues/${encodeQueue(queue)}/uids/${isRewritten ? '-' : encodeURIComponent(uid)}`;
  return query.length > 0 ? `${path}?${query.join('&')}` : path;
}

/** Returns other errors unchanged. Any other 404 says nothing about the message. */
export function markNotFound(error: unknown): unknown {
  const isNotFound = isRefusal(error, 404) && (error.title === 'no such message' || error.title === 'no such queue');
  return isNotFound ? new MessageNotFoundError(error.message, { status: 404, title: error.title, transient: false }) : error;
}
