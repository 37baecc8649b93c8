const DEPTH_MAX = 100;

export const hex = (data: Uint8Array, separator = '') => Array.from(data, (byte) => byte.toString(16).padStart(2, '0')).join(separator);

/** Converts a MessagePack map or array to JSON text. Throws for any other input. */
export function msgpackToJson(data: Uint8Array) {
  const utf8 = new TextDecoder('utf-8', { fatal: true });
  let offset = 0;

  function take(size: number) {
    if (offset + size > data.length) throw new RangeError('truncated');
    return data.slice(offset, (offset += size));
  }
  const unsigned = (size: number) => BigInt(`0x${hex(take(size))}`);
  const signed = (size: number) => BigInt.asIntN(size * 8, unsigned(size));
  const length = (size: number) => Math.min(Number(unsigned(size)), data.length);
  const string = (size: number) => JSON.stringify(utf8.decode(take(size)));
  const name = (json: string) => (json.startsWith('"') ? json : JSON.stringify(json));
  const array = (size: number, depth: number) => `[${Array.from({ length: size }, () => value(depth + 1))}]`;
  const map = (size: number, depth: number) => `{${Array.from({ length: size }, () => `${name(value(depth + 1))}:${value(depth + 1)}`)}}`;

  function value(depth: number): string {
    if (depth > DEPTH_MAX) throw new RangeError('nested too deeply');
    const [tag] = take(1);
    if (tag < 0x80) return `${tag}`;
    if (tag < 0x90) return map(tag & 15, depth);
    if (tag < 0xa0) return array(tag & 15, depth);
    if (tag < 0xc0) return string(tag & 31);
    if (tag >= 0xe0) return `${tag - 256}`;
    if (tag === 0xc0) return 'null';
    if (tag === 0xc2 || tag === 0xc3) return `${tag === 0xc3}`;
    if (tag >= 0xc4 && tag <= 0xc6) return `"${hex(take(length(1 << (tag - 0xc4))))}"`;
    if (tag === 0xca) return `${new DataView(take(4).buffer).getFloat32(0)}`;
    if (tag === 0xcb) return `${new DataView(take(8).buffer).getFloat64(0)}`;
    if (tag >= 0xcc && tag <= 0xcf) return `${unsigned(1 << (tag - 0xcc))}`;
    if (tag >= 0xd0 && tag <= 0xd3) return `${signed(1 << (tag - 0xd0))}`;
    if (tag >= 0xd9 && tag <= 0xdb) return string(length(1 << (tag - 0xd9)));
    if (tag === 0xdc || tag === 0xdd) return array(length(2 << (tag - 0xdc)), depth);
    if (tag === 0xde || tag === 0xdf) return map(length(2 << (tag - 0xde)), depth);
    throw new RangeError('unsupported extension');
  }

  const json = value(0);
  if (offset !== data.length || !/^[[{]/.test(json)) throw new RangeError('not a single map or array');
  return json;
}
