// Finds the values that a sample of dead letters has in common.
import { quoteName } from './filter';
import { member, parseTree, unquote, type JsonNode } from './json';
import { decodedValue } from './payload';

export interface Facet {
  /** A field of the filter language. */
  field: string;
  /** The most frequent first. */
  values: { value: string; share: number }[];
}

const DEPTH_MAX = 6;
const SHARE_MIN = 0.25;
/** Binary values can be valid UTF-8, such as the big-endian numbers in Spring Kafka's headers. */
const BINARY = /(?!\s)\p{Cc}/u;

function* leaves(field: string, node: JsonNode | undefined, depth = 0): Generator<[string, string]> {
  if (node && !node.children) yield [field, unquote(node.source)];
  else if (depth > 0) for (const child of node?.children ?? []) yield* leaves(`${field}.${quoteName(child.key)}`, child, depth - 1);
}

function* fieldsOf(letter: JsonNode) {
  yield* leaves('key', member(letter, 'key'));
  yield* leaves('payload', decodedValue(letter) ?? parseTree(unquote(member(letter, 'payload')?.source ?? '')), DEPTH_MAX);
  yield* leaves('header', member(letter, 'headers'), 1);
  for (const field of ['topic', 'partition', 'consumer']) {
    const value = member(member(letter, 'source'), field);
    if (value?.source !== 'null') yield* leaves(field, value);
  }
  yield* leaves('version', member(member(letter, 'death'), 'worker_version'));
  yield* leaves('worker', member(member(letter, 'death'), 'worker'));
}

/** Takes the text of a GET /dead reply. Returns the fields with a frequent value, the most uniform first. */
export function findFacets(reply: string): Facet[] {
  const letters = member(parseTree(reply), 'letters')?.children ?? [];
  const fields = new Map<string, Map<string, number>>();
  for (const letter of letters) {
    for (const [field, value] of new Map(fieldsOf(letter))) {
      if (value === '[masked]' || BINARY.test(value)) continue;
      const counts = fields.get(field) ?? new Map<string, number>();
      fields.set(field, counts.set(value, (counts.get(value) ?? 0) + 1));
    }
  }
  return Array.from(fields, ([field, counts]) => ({
    field,
    values: Array.from(counts, ([value, n]) => ({ value, share: n / letters.length })).sort((a, b) => b.share - a.share),
  }))
    .filter(({ field, values }) => field === 'key' || values[0].share >= SHARE_MIN)
    .sort((a, b) => b.values[0].share - a.values[0].share);
}
