// Builds expressions of the server's filter language.

export function quote(value: string, bare = /^[\w.:/@+-]+$/) {
  if (bare.test(value)) return value;
  // eslint-disable-next-line no-control-regex
  return `"${value.replace(/[\\"]/g, '\\$&').replace(/[\x00-\x1f\x7f]/g, (c) => `\\x${c.charCodeAt(0).toString(16).padStart(2, '0')}`)}"`;
}

export const quoteName = (name: string) => quote(name, /^[\w-]+$/);
export const term = (field: string, value: string) => `${field}:${quote(value)}`;
export const isId = (text: string) => /^\d{1,15}$/.test(text);

/** Converts search input to a filter: a bare word or phrase is free text, and a bare number is also an ID. */
export function toFilter(input = '') {
  return input.trim().replace(/(-?)((?:"(?:[^"\\]|\\.)*"|[^\s()"])*)/g, (token, negation: string, word: string) => {
    if (word === '' || word === 'OR' || /^[a-z_]+(\..*)?:/.test(word)) return token;
    if (isId(word)) return `${negation}(id:${word} OR text:${word})`;
    return `${negation}text:${word.startsWith('"') ? word : quote(word)}`;
  });
}
