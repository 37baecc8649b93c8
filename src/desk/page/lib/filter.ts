// Builds expressions of the server's filter language.
import { translateTimes } from './time_search';

export function quote(value: string, bare = /^(?!.*\.\.)[\w.:/@+-]+$/) {
  if (bare.test(value)) return value;
  // eslint-disable-next-line no-control-regex
  return `"${value.replace(/[\\"]/g, '\\$&').replace(/[\x00-\x1f\x7f]/g, (c) => `\\x${c.charCodeAt(0).toString(16).padStart(2, '0')}`)}"`;
}

export const quoteName = (name: string) => quote(name, /^[\w-]+$/);
export const term = (field: string, value: string) => `${field}:${quote(value)}`;
export const isId = (text: string) => /^\d{1,15}$/.test(text);

/** FIELD:VALUE, unless it is a URL, URN or ARN. */
const isTerm = (word: string) => /^[a-z_]+(\..*)?:/.test(word) && !/^(https?|urn|arn):/.test(word);
const isPhrase = (word: string) => /^"(?:[^"\\]|\\["\\]|\\x[\da-f]{2})+"$/i.test(word);

/** White space, a parenthesis, or a term. A term is an optional minus, then a phrase in other quotation marks or a word. */
const TOKEN = /\s+|-?\(|\)|(-(?=\S))?(?:[“„‘']([^“”‘’']+)[”“’'](?![^\s)])|((?:"(?:[^"\\]|\\.)*"|[^\s()])*))/g;

/** Converts search input to a filter: a bare word or phrase is free text. With `withIds`, a bare number is also an ID. */
export function toFilter(search = '', { withIds = true, isDead = true } = {}) {
  const input = translateTimes(search, [...(isDead ? ['died'] : []), 'first', 'enqueued']);
  // Without operators or fields, parentheses are punctuation, as in "parse() failed".
  const hasGroups = Array.from(input.matchAll(TOKEN)).some(([token, , , word = '']) => token === '-(' || word === 'OR' || isTerm(word));
  const filter = input.replace(TOKEN, (token, negation: string = '', phrase?: string, word?: string) => {
    if (phrase) return negation + term('text', phrase);
    if (word === undefined) return hasGroups && token.trim() ? token : ' ';
    if (word === '' || word === 'OR' || isTerm(word)) return token;
    if (withIds && isId(word)) return `${negation}(id:${word} OR text:${word})`;
    // The colon in a pasted "Class: message" is part of neither field.
    const text = word.replace(/(.):$/, '$1');
    return `${negation}text:${isPhrase(text) ? text : quote(text.replace(/^"([^"]+)"$/, '$1'))}`;
  });
  return filter.trim() || (input.trim() && term('text', input.trim()));
}
