// The result that a success can carry. Whatever goes wrong with a result, the success is still reported.
import { encodePayload } from './client.js';
import type { NixieError } from './errors.js';
import { describe } from './failure.js';

const RESULT_MAX_BYTES = 64 * 1024;

type Warn = (text: string) => void;

function encodeResult(value: object | string): string {
  const encoded = encodePayload(value);
  if ('payload_base64' in encoded) {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(Buffer.from(encoded.payload_base64, 'base64'));
  }
  if (/\p{Surrogate}/u.test(encoded.payload)) throw new TypeError('the text has an unpaired surrogate');
  return encoded.payload;
}

/** Returns the members that a success gets for a handler's return value. Never throws. */
export function resultMembers(value: unknown, warn: Warn): { result?: string; result_omitted?: 'too_large' } {
  if (value === undefined || value === null) return {};
  let result: string;
  try {
    result = encodeResult(value);
  } catch (error) {
    warn(`the result is not stored: it cannot be encoded: ${describe(error).error}`);
    return {};
  }
  if (Buffer.byteLength(result) <= RESULT_MAX_BYTES) return { result };
  warn('the result is not stored: it is larger than 64 KiB');
  return { result_omitted: 'too_large' };
}

export function hasResult(action: Record<string, unknown>): boolean {
  return action.result !== undefined || action.result_omitted !== undefined;
}

/** After a 413, the success says that its result was too large. After another refusal, it has neither member. */
export function dropResult(action: Record<string, unknown>, refusal: NixieError, warn: Warn): void {
  if (action.result !== undefined) warn(`the result is not stored: ${refusal.message}`);
  action.result_omitted = action.result !== undefined && refusal.status === 413 ? 'too_large' : undefined;
  action.result = undefined;
}
