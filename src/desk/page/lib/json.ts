// Reads JSON without converting its values, because JSON.parse rounds 64-bit integers and rewrites 1.10 as 1.1.

export interface JsonNode {
  /** The member's name, or the item's index. */
  key: string;
  /** The value as it was written. */
  source: string;
  /** Present for objects and arrays. */
  children?: JsonNode[];
}

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[\],:]|[^\s"{}[\],:]+/g;
const INDENT_MAX = 40;

/** Returns the reason why `text` is not JSON, or undefined. */
export function jsonError(text: string) {
  try {
    JSON.parse(text);
  } catch (error) {
    const line = /line \d+/.exec((error as Error).message);
    return line ? `Not valid JSON (${line[0]}).` : 'Not valid JSON.';
  }
}

export const objectError = (text: string) => jsonError(text) ?? (text.trimStart().startsWith('{') ? undefined : 'Expected a JSON object.');

/** The content of a string, or any other value as it was written. */
export const unquote = (source: string): string => (source.startsWith('"') && !jsonError(source) ? JSON.parse(source) : source);

/** Parses an object or array. Truncated input yields the members that are complete. */
export function parseTree(text: string): JsonNode | undefined {
  if (!/^\s*[[{]/.test(text)) return undefined;
  const root: Required<JsonNode> = { key: '', source: '', children: [] };
  const open = [{ node: root, start: 0 }];
  let key: string | undefined;
  for (const { 0: token, index } of text.matchAll(TOKEN)) {
    const { node: parent, start } = open.at(-1)!;
    if (token === '}' || token === ']') {
      parent.source = text.slice(start, index + 1);
      open.pop();
      if (open.length === 1) break;
    } else if (token === ':') {
      key = unquote(parent.children.pop()?.source ?? '');
    } else if (token !== ',') {
      const node = { key: key ?? String(parent.children.length), source: token };
      parent.children.push(node);
      if (token === '{' || token === '[') open.push({ node: Object.assign(node, { children: [] }), start: index });
      key = undefined;
    }
  }
  if (open.length > 1) open.at(-1)!.node.children.pop();
  return root.children[0];
}

/** True if the text can be the beginning of JSON, judged by its strings, numbers and literals. */
export const isJsonPrefix = (text: string) =>
  Array.from(text.matchAll(TOKEN))
    .slice(0, -1)
    .every(([token]) => '{}[],:'.includes(token) || !jsonError(token));

export const member = (node: JsonNode | undefined, key: string) => node?.children?.find((child) => child.key === key);

/** Puts each member on its own line. Returns other text unchanged. */
export function indent(text: string) {
  if (jsonError(text)) return text;
  let result = '';
  let depth = 0;
  let previous = '';
  for (const [token] of text.matchAll(TOKEN)) {
    const isFirst = previous === '{' || previous === '[';
    const closes = token === '}' || token === ']';
    depth += Number(isFirst) - Number(closes);
    if (isFirst !== closes || previous === ',') result += `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`;
    result += token === ':' ? ': ' : token;
    previous = token;
  }
  return result;
}

/** Serializes `fields` together with members that are already JSON text. */
export function stringifyWithRaw(fields: object, raw: Record<string, string | undefined>) {
  const members = [...Object.entries(fields).map(([name, value]) => [name, JSON.stringify(value)]), ...Object.entries(raw)];
  return `{${members.flatMap(([name, text]) => (text ? [`"${name}":${text}`] : [])).join()}}`;
}

export type JsonObject = Record<string, unknown>;
export const isObject = (value: unknown): value is JsonObject => value instanceof Object && !Array.isArray(value);

/** The JSON merge patch (RFC 7396) that turns `before` into `after`. */
export function mergePatch(before: JsonObject, after: JsonObject) {
  const patch: JsonObject = {};
  for (const name of Object.keys({ ...before, ...after })) {
    const [from, to] = [before[name] ?? null, after[name] ?? null];
    if (isObject(from) && isObject(to)) {
      const members = mergePatch(from, to);
      if (Object.keys(members).length > 0) patch[name] = members;
    } else if (JSON.stringify(from) !== JSON.stringify(to)) patch[name] = to;
  }
  return patch;
}
