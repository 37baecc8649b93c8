// Tells a proxy that refuses one request body from an outage. The rule is in src/engine/delivery/README.md, under "Refused outcomes".
import { isTransient } from './connection.js';
import { isProxyRefusal, isRefusal } from './response.js';
import { dropResult, hasResult } from './results.js';

const CHECK_ROUNDS = 3;
const REFUSED_TEXT = 'a proxy refused the text of this error';

async function answersEmptyRequests(sendEmpty: () => Promise<unknown>, count: number): Promise<boolean> {
  for (let sent = 0; sent < count; sent++) {
    try {
      await sendEmpty();
    } catch (error) {
      if (isTransient(error) || isProxyRefusal(error)) return false;
    }
  }
  return true;
}

/** Removes the texts of a failure, or else its class. */
function shorten(action: Record<string, unknown>): void {
  if (action.error === REFUSED_TEXT && action.detail === undefined) delete action.error_class;
  delete action.detail;
  action.error = REFUSED_TEXT;
}

/**
 * Calls `send`, which must send `action`. While a proxy refuses that body, or Nixie refuses its result, it shortens the action in place and
 * sends it again.
 */
export async function sendOrShorten<T>(
  action: Record<string, unknown>,
  send: () => Promise<T>,
  sendEmpty: () => Promise<unknown>,
  warn: (text: string) => void,
): Promise<T> {
  let refusals = 0;
  for (;;) {
    try {
      return await send();
    } catch (error) {
      if (hasResult(action) && isRefusal(error, 413)) {
        dropResult(action, error, warn);
        continue;
      }
      if (!isProxyRefusal(error) || (action.error_class === undefined && !hasResult(action))) throw error;
      refusals++;
      if (error.status === 413 || refusals > CHECK_ROUNDS) {
        if (hasResult(action)) {
          dropResult(action, error, warn);
        } else {
          warn(`a proxy refused the failure, so it is sent with less text: ${error.message}`);
          shorten(action);
        }
        refusals = 0;
      } else if (!(await answersEmptyRequests(sendEmpty, refusals))) {
        throw error;
      }
    }
  }
}
