// Tells Nixie's responses from those of a proxy or another service, and converts both to errors.
import { NixieError } from './errors.js';

export interface Response {
  status: number;
  text: string;
  retryAfterSeconds: number;
}

/** The `application/problem+json` form of an error. */
export interface Problem {
  status: number;
  title?: string;
  detail?: string;
  errors?: { field: string; message: string }[];
}

class ForeignError extends NixieError {}

function isTransientStatus(status: number): boolean {
  return status === 408 || status === 429 || status >= 500;
}

export function parseObject(text: string): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(text || '{}');
    return Object(value) === value ? (value as Record<string, unknown>) : undefined;
  } catch {
    return undefined;
  }
}

/** Nixie's own errors have exactly these members, in every release. */
export function isNixieProblem(status: number, body: Record<string, unknown>): boolean {
  const members = Object.keys(body).filter((name) => name !== 'errors');
  return members.sort().join() === 'detail,status,title,type' && body.type === 'about:blank' && body.status === status;
}

export function errorOf({ status, title, detail, errors }: Problem, retryAfterSeconds = 0): NixieError {
  const reason = errors?.map(({ field, message }) => `${field} ${message}`).join('; ') ?? detail ?? title;
  const transient = isTransientStatus(status);
  return new NixieError(`HTTP ${String(status)}${reason ? `: ${reason}` : ''}`, { status, title, transient, retryAfterSeconds });
}

export function foreignError({ status, retryAfterSeconds }: Response, hasNixieAnswered: boolean): NixieError {
  const transient = isTransientStatus(status) || (hasNixieAnswered && status !== 413); // the same body would never fit
  return new ForeignError(`HTTP ${String(status)}: the response is not from Nixie`, { status, transient, retryAfterSeconds });
}

/** Whether Nixie itself has answered with one of the statuses. */
export function isRefusal(error: unknown, ...statuses: number[]): error is NixieError {
  return error instanceof NixieError && !(error instanceof ForeignError) && statuses.includes(error.status ?? 0);
}

/** Whether a cluster lacks a feature until its last node has been upgraded. */
export function isOldNodeRefusal(error: unknown): boolean {
  return isRefusal(error, 409) && error.title === 'upgrade incomplete';
}

/** Whether another server has answered with a status that can be about the request's body. */
export function isProxyRefusal(error: unknown): error is NixieError {
  return error instanceof ForeignError && error.status !== undefined && error.status >= 400 && !isTransientStatus(error.status);
}
