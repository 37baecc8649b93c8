// Formats numbers, durations and times.

const integers = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const decimals = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1 });

export const number = (n: number) => integers.format(n);
export const count = (n: number, singular: string, plural = `${singular}s`) => `${number(n)} ${n === 1 ? singular : plural}`;
export const percent = (share: number) => `${decimals.format(share * 100)}%`;
export const sum = (values: number[]) => values.reduce((a, b) => a + b, 0);
export const capitalize = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);
export const withPeriod = (text: string) => (/[.?]$/.test(text) ? text : `${text}.`);
export const sentence = (text: string) => withPeriod(capitalize(text));
/** Turns an identifier of the API into a label. */
export const humanize = (name: string) => capitalize(name.replaceAll('_', ' '));
export const plain = (value: unknown) => (typeof value === 'string' ? value : JSON.stringify(value));

export function bytes(n: number) {
  if (n < 2048) return count(n, 'byte');
  const power = Math.min(4, Math.floor(Math.log2(n) / 10));
  return `${decimals.format(n / 1024 ** power)} ${'KMGT'[power - 1]}iB`;
}

export function duration(seconds: number, format = decimals) {
  if (seconds < 60) return `${format.format(seconds)} s`;
  if (seconds < 3600) return `${format.format(seconds / 60)} min`;
  if (seconds < 2 * 86400) return `${format.format(seconds / 3600)} h`;
  return `${format.format(seconds / 86400)} days`;
}

let clockOffsetMs = 0;
/** The server's time. */
export const now = () => Date.now() + clockOffsetMs;

/** Takes the time of a Date header, which has whole seconds. */
export function syncClock(serverMs: number) {
  if (Math.abs(serverMs - now()) > 2000) clockOffsetMs = serverMs - Date.now();
}

/** A UTC time of the API, or milliseconds since the epoch. */
export type Instant = string | number;
export const toDate = (at: Instant) => new Date(typeof at === 'number' ? at : `${at.replace(' ', 'T')}Z`);
export const secondsSince = (at: Instant) => (now() - toDate(at).getTime()) / 1000;

export function relativeTime(at: Instant) {
  const seconds = secondsSince(at);
  if (seconds < -2) return `in ${duration(-seconds, integers)}`;
  return seconds < 5 ? 'just now' : `${duration(seconds, integers)} ago`;
}

/** The user's time zone at that date: UTC, UTC+2 or UTC-3:30. */
export function utcOffset(date: Date) {
  const minutes = Math.abs(date.getTimezoneOffset());
  const rest = minutes % 60 ? `:${String(minutes % 60).padStart(2, '0')}` : '';
  return minutes ? `UTC${date.getTimezoneOffset() < 0 ? '+' : '-'}${Math.floor(minutes / 60)}${rest}` : 'UTC';
}

/** In the user's time zone, with the date unless it is today. lib/time_search.ts reads this form. */
export function exactTime(at: Instant, withSeconds = true) {
  const date = toDate(at);
  const time = `${date.toTimeString().slice(0, withSeconds ? 8 : 5)} ${utcOffset(date)}`;
  const day = new Date(now());
  if (date.toDateString() === day.toDateString()) return time;
  const year = date.getFullYear() === day.getFullYear() ? undefined : 'numeric';
  day.setDate(day.getDate() - 1);
  if (date.toDateString() === day.toDateString()) return `yesterday ${time}`;
  return `${date.toLocaleDateString('en-GB', { day: 'numeric', month: 'short', year })} ${time}`;
}
