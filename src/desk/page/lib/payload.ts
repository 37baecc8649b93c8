// Makes a payload readable: text, JSON, MessagePack, gzip, deflate, or else a hex dump.
import type { Message } from '../api/types';
import { jsonError, member, unquote, type JsonNode } from './json';
import { hex, msgpackToJson } from './msgpack';

export interface Payload {
  text: string;
  format: string;
  size: number;
  /** True if `text` is the payload itself rather than a rendering of it. */
  isText: boolean;
  isInflated?: boolean;
}

const INFLATED_BYTES_MAX = 1 << 20;
const DUMP_BYTES_MAX = 4096;

async function inflate(data: Uint8Array<ArrayBuffer>, format: CompressionFormat) {
  const reader = new Blob([data]).stream().pipeThrough(new DecompressionStream(format)).getReader();
  const chunks = [];
  for (let size = 0; size < INFLATED_BYTES_MAX;) {
    const { done, value } = await reader.read();
    if (done) break;
    chunks.push(value);
    size += value.length;
  }
  await reader.cancel();
  return new Uint8Array(await new Blob(chunks).arrayBuffer());
}

function hexDump(data: Uint8Array) {
  const lines = [];
  for (let offset = 0; offset < Math.min(data.length, DUMP_BYTES_MAX); offset += 16) {
    const row = data.subarray(offset, offset + 16);
    lines.push(
      `${offset.toString(16).padStart(6, '0')}  ${hex(row, ' ').padEnd(47)}  ${String.fromCharCode(...row).replace(/[^ -~]/g, '.')}`,
    );
  }
  return lines.join('\n') + (data.length > DUMP_BYTES_MAX ? '\n…' : '');
}

function decode(data: Uint8Array) {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(data);
    return { text, format: jsonError(text) ? 'text' : 'JSON', isText: true };
  } catch {
    try {
      return { text: msgpackToJson(data), format: 'MessagePack', isText: false };
    } catch {
      return null;
    }
  }
}

/** The server's reading of an encoded or wrapped payload. */
export const decodedValue = (message?: JsonNode) => member(member(message, 'decoded'), 'value');

export function decodedText(message?: JsonNode) {
  const source = decodedValue(message)?.source;
  return source && member(member(message, 'decoded'), 'format')?.source === '"text"' ? unquote(source) : source;
}

const FORMATS: Record<string, string> = { json: 'JSON', avro: 'Avro', protobuf: 'Protobuf', amqp: 'AMQP' };
const WRAPPERS: Record<string, string> = {
  base64: 'encoded as base64',
  gzip: 'compressed with gzip',
  zlib: 'compressed with zlib',
  sns: 'in an SNS notification',
  celery: 'in a Celery message',
};

/** Names the format of a decoded payload, then its wrappers from the inside out. */
export function describeDecoded({ format, schema, wrappers = [] }: NonNullable<Message['decoded']>) {
  const layers = wrappers.map((name) => WRAPPERS[name] ?? name).reverse();
  return [format && (FORMATS[format] ?? format), schema && `schema ${schema}`, ...layers].filter(Boolean).join(', ');
}

export async function readPayload(message: Message): Promise<Payload> {
  if (message.damaged) return { text: '', format: 'damaged on the disk', size: 0, isText: false };
  if (message.payload_gone || message.payload_null)
    return { text: '', format: message.payload_gone ? 'removed to free disk space' : 'null', size: 0, isText: false };
  const data = message.payload_base64
    ? Uint8Array.from(atob(message.payload_base64), (c) => c.charCodeAt(0))
    : new TextEncoder().encode(message.payload ?? '');
  const size = data.length;
  const decoded = decode(data);
  if (decoded) return { ...decoded, size };
  const compression = data[0] === 0x1f ? 'gzip' : 'deflate';
  const inflated = await inflate(data, compression).then(decode, () => null);
  if (inflated)
    return { text: inflated.text, format: `${inflated.format}, compressed with ${compression}`, size, isText: false, isInflated: true };
  return { text: hexDump(data), format: 'binary', size, isText: false };
}
