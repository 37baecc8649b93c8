// Finds the values that a sample of dead letters has in common.
import { quoteName } from './filter';
import { isJsonPrefix, jsonError, member, parseTree, unquote, type JsonNode } from './json';
import { decodedValue } from './payload';

export interface Facet {
  /** A field of the filter language. */
  field: string;
  /** The most frequent first. */
  values: { value: string; share: number }[];
}

const DEPTH_MAX = 6;
const VALUE_LENGTH_MAX = 256;
const SHARE_MIN = 0.25;
/** Binary values can be valid UTF-8, such as the big-endian numbers in Spring Kafka's headers. */
const BINARY = /(?!\s)\p{Cc}/u;
/** Brokers and frameworks add these headers to every message that fails. */
const FAILURE_HEADER =
  /^header\..*(death|dead-?letter|dlt-|exception|error|-fault-|fail(ed|ure)|poisoned|original-|retr(y|ies)|delivery-?(count|attempt)|nixie-redrive)/i;

type Leaves = Generator<[field: string, value: string]>;

const isArray = (node?: JsonNode) => node?.children != null && node.source.startsWith('[');
const isObject = (node?: JsonNode) => node?.children != null && !isArray(node);
const parseValid = (text: string) => (/^\s*[[{]/.test(text) && !jsonError(text) ? parseTree(text) : undefined);

function* leaf(field: string, node?: JsonNode): Leaves {
  if (node && !node.children) yield [field, unquote(node.source)];
}

/**
 * Yields the values below a path (docs/guides/payloads.md#paths). An array needs no step, because a name applies to all of its items;
 * `arrays` counts those that were entered since the last step.
 */
function* leaves(path: string, node: JsonNode, depth: number, arrays = 0, isEmbedded = false): Leaves {
  const embedded = node.children || isEmbedded ? undefined : parseValid(unquote(node.source));
  const items = '.*'.repeat(arrays);
  if (embedded) yield* leaves(path, embedded, depth, arrays, true);
  else if (!node.children) yield* leaf(path.includes('.') && !isEmbedded ? path : path + items, node);
  else if (depth > 0 && isArray(node)) for (const item of node.children) yield* leaves(path, item, depth - 1, arrays + 1, isEmbedded);
  else if (depth > 0)
    // Of members with one name, the last counts. After an array, a number would be an index.
    for (const [name, child] of new Map(node.children.map((child) => [child.key, child])))
      if (!BINARY.test(name))
        yield* leaves(`${path}${/^\d+$/.test(name) ? items : ''}.${quoteName(name)}`, child, depth - 1, 0, isEmbedded);
}

function* payloadLeaves(letter: JsonNode): Leaves {
  const text = unquote(member(letter, 'payload')?.source ?? '');
  const stored = () => (member(letter, 'payload_truncated') && isJsonPrefix(text) ? parseTree(text) : parseValid(text));
  const root = decodedValue(letter) ?? stored();
  if (!root?.children) return;
  const [args, kwargs, options] = root.children;
  const isCelery = isArray(root) && root.children.length === 3 && isArray(args) && isObject(kwargs);
  if (isCelery && (isObject(options) || options.source === 'null')) {
    for (const item of args.children!) yield* leaves(`payload.args.${item.key}`, item, DEPTH_MAX);
    yield* leaves('payload.kwargs', kwargs, DEPTH_MAX);
  } else yield* leaves('payload', root, DEPTH_MAX);
}

function* fieldsOf(letter: JsonNode): Leaves {
  const headers = member(letter, 'headers');
  yield* leaf('key', member(letter, 'key'));
  yield* payloadLeaves(letter);
  if (isObject(headers)) yield* leaves('header', headers!, DEPTH_MAX);
  for (const field of ['topic', 'partition', 'consumer']) {
    const value = member(member(letter, 'source'), field);
    if (value?.source !== 'null') yield* leaf(field, value);
  }
  yield* leaf('version', member(member(letter, 'death'), 'worker_version'));
  yield* leaf('worker', member(member(letter, 'death'), 'worker'));
}

/** Takes the text of a GET /dead reply. Returns the fields with a frequent value, the most uniform first. */
export function findFacets(reply: string): Facet[] {
  const letters = member(parseTree(reply), 'letters')?.children ?? [];
  const fields = new Map<string, Map<string, Set<JsonNode>>>();
  for (const letter of letters) {
    for (const [field, value] of fieldsOf(letter)) {
      if (value.includes('[masked]') || value.length > VALUE_LENGTH_MAX || BINARY.test(value) || FAILURE_HEADER.test(field)) continue;
      if (value === 'null' && field.startsWith('header.')) continue; // Celery sends every unused option.
      const values = fields.get(field) ?? new Map<string, Set<JsonNode>>();
      fields.set(field, values.set(value, (values.get(value) ?? new Set<JsonNode>()).add(letter)));
    }
  }
  return Array.from(fields, ([field, values]) => ({
    field,
    values: Array.from(values, ([value, found]) => ({ value, share: found.size / letters.length })).sort((a, b) => b.share - a.share),
  }))
    .filter(({ field, values }) => values[0].share >= SHARE_MIN || (field === 'key' && values[0].share > 1 / letters.length))
    .sort((a, b) => b.values[0].share - a.values[0].share);
}
