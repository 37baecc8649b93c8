// Converts a thrown value to the error fields of the HTTP API.
//
// `util.inspect` would also print every property of an error, which for HTTP clients includes credentials, and omits frames that an
// error shares with its cause. The trace is therefore assembled here, with the "Caused by:" and "Suppressed:" lines that Nixie parses.
import { inspect } from 'node:util';

const CLASS_MAX_BYTES = 255;
const MESSAGE_MAX_BYTES = 4096;
const FRAME_MAX_BYTES = 512;
const FRAMES_MAX = 50;
const SUPPRESSED_MAX = 3;
const CHAIN_MAX = 8; // a longer chain loses its middle
const DEPTH_MAX = 1000; // a `cause` getter can return new errors forever
const WORKER_FRAME = /#handle \(.*\bworker\.js:/;

export interface Failure {
  error_class: string;
  error: string;
  detail?: string;
}

interface Exception {
  type: string;
  message: string;
  frames: string[];
  /** The `cause`, followed by the members of an AggregateError. */
  causes: unknown[];
  /** Of a failed request, if the message does not name it. */
  host?: string | undefined;
}

/** Cuts at a character boundary, and replaces unpaired surrogates. */
export function truncate(text: string, maxBytes: number): string {
  return new TextDecoder().decode(Buffer.from(text.slice(0, maxBytes)).subarray(0, maxBytes), { stream: true });
}

/** Only Axios both omits the host from its messages and keeps the request. */
function failedHost(thrown: unknown, message: string): string | undefined {
  const { isAxiosError, config } = thrown as { isAxiosError?: unknown; config?: { url?: string; baseURL?: string } };
  if (isAxiosError !== true) return undefined;
  const url = [config?.url, config?.baseURL].find((text) => text !== undefined && URL.canParse(text));
  const host = url && new URL(url).hostname;
  return host && !message.includes(host) ? host : undefined;
}

/** Errors are recognized by their shape, because `instanceof` fails for those of another realm and for deserialized ones. */
function read(thrown: unknown): Exception {
  const { name, message, stack, cause, errors, constructor } = Object(thrown) as Record<string, unknown>;
  if (typeof message !== 'string') {
    const text = typeof thrown === 'string' ? thrown : inspect(thrown, { depth: 1, breakLength: Infinity });
    return { type: 'NonError', message: truncate(text, MESSAGE_MAX_BYTES), frames: [], causes: [] };
  }
  // A subclass inherits the name "Error" unless it sets its own.
  const className = typeof constructor === 'function' && constructor.name !== 'Object' ? constructor.name : '';
  const type = typeof name === 'string' && name && name !== 'Error' ? name : className || 'Error';
  // The stack begins with the message, which can quote the frames of another error.
  const lines = typeof stack === 'string' ? (message.includes('\n') ? stack.replace(message, '') : stack).split('\n') : [];
  const members: unknown[] = Array.isArray(errors) && name === 'AggregateError' ? errors.slice(0, 1 + SUPPRESSED_MAX) : [];
  return {
    type: truncate(type, CLASS_MAX_BYTES),
    message: truncate(message, MESSAGE_MAX_BYTES),
    frames: lines
      .filter((line) => /^\s+at /.test(line))
      .slice(0, FRAMES_MAX)
      .map((line) => truncate(line.trim(), FRAME_MAX_BYTES)),
    causes: [cause, ...members].filter((value) => value !== undefined && value !== null),
    host: failedHost(thrown, message),
  };
}

/** Further lines of a message are marked, so that the parser takes none of them for a frame or for the start of another trace. */
function format({ type, message, frames }: Exception, label: string, indent: string): string[] {
  const heading = `${label}${type}: ${(message || type).replaceAll('\n', `\n${indent}  > `)}`;
  return [indent + heading, ...frames.map((frame) => `${indent}    ${frame}`)];
}

function chainOf(thrown: unknown): [Exception, ...Exception[]] {
  let last = read(thrown);
  const chain: [Exception, ...Exception[]] = [last];
  const seen = new Set([thrown]);
  while (last.causes.length > 0 && !seen.has(last.causes[0]) && seen.size < DEPTH_MAX) {
    seen.add(last.causes[0]);
    last = read(last.causes[0]);
    if (chain.push(last) > CHAIN_MAX) chain.splice(CHAIN_MAX / 2, 1);
  }
  return chain;
}

/**
 * An error that is thrown before the handler's first `await` has the frames of the caller of `work`, but only if the worker was idle.
 * That makes two causes of one validation error. Other errors keep those frames, because their stored causes depend on them.
 */
function dropCallersOfWorker(exception: Exception): void {
  const last = exception.frames.map((frame) => WORKER_FRAME.test(frame)).lastIndexOf(true);
  if (last >= 0) exception.frames.length = last + 1;
}

/** Never throws. */
export function describe(thrown: unknown): Failure {
  try {
    const chain = chainOf(thrown);
    if (chain.some(({ type }) => type.endsWith('ZodError'))) chain.forEach(dropCallersOfWorker);
    const lines = chain.flatMap((exception, index) => [
      ...format(exception, index > 0 ? 'Caused by: ' : '', ''),
      ...exception.causes.slice(1).flatMap((other) => format(read(other), 'Suppressed: ', '    ')),
    ]);
    const host = chain.find((exception) => exception.host)?.host;
    if (host) lines.unshift(`nixie-host ${host}`);
    // A plain PermanentError only marks its cause, which is the better description.
    const { type, message } = (chain[0].type === 'PermanentError' ? chain[1] : undefined) ?? chain[0];
    return { error_class: type, error: message || type, detail: lines.join('\n') };
  } catch {
    return { error_class: 'NonError', error: 'the thrown value cannot be read' };
  }
}
