// Translates a time, as the console shows it, into the filter language.
import { now, utcOffset } from './format';

const MONTHS = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];
const DAY = `yesterday|\\d{4}-\\d\\d-\\d\\d|\\d\\d? (?:${MONTHS.join('|')})t?(?: \\d{4})?`;
const TIME = `(?:(?<day>${DAY}) )?(?<clock>\\d\\d:\\d\\d(?::\\d\\d)?)(?<zone> UTC(?:[+-]\\d\\d?(?::\\d\\d)?)?)?`;
/** A time that stands alone or after a field. Any other quoted text is matched too, so that it stays as it is. */
const PATTERN = new RegExp(
  `(?<![^\\s(])(?:(?<field>-?(?:died|first|enqueued|timestamp):[<>]?=?)(?<quote>"?))?${TIME}\\k<quote>(?![^\\s)])|"(?:[^"\\\\]|\\\\.)*"`,
  'g',
);

type Parts = Partial<Record<'field' | 'day' | 'clock' | 'zone', string>>;

const pad = (n: number | string) => String(n).padStart(2, '0');

function dateOf(day = '') {
  if (day.includes('-')) return day;
  const date = new Date(now());
  if (day === 'yesterday') date.setDate(date.getDate() - 1);
  const [, number, month, year = date.getFullYear()] = /(\d+) (...)t? ?(\d+)?/.exec(day) ?? [];
  return `${year}-${pad(1 + (month ? MONTHS.indexOf(month) : date.getMonth()))}-${pad(number ?? date.getDate())}`;
}

/** Without a zone, it is the user's. */
function timeValue({ day, clock, zone }: Parts) {
  const local = `${dateOf(day)}T${clock}`;
  const [, sign = '+', hours = 0, minutes = 0] = /([+-])(\d+):?(\d+)?/.exec(zone ?? utcOffset(new Date(local))) ?? [];
  return `${local}${sign}${pad(hours)}:${pad(minutes)}`;
}

/** A time without a field is searched in all of `fields`. Without a zone, it must be the whole input, and may also be text. */
export const translateTimes = (input: string, fields: string[]) =>
  input.replace(PATTERN, (text: string, ...rest) => {
    const parts: Parts = rest.at(-1);
    const { field, day, clock, zone } = parts;
    const isServerSyntax = field && day?.includes('-') && !zone;
    if (!clock || isServerSyntax || (!field && !zone && text !== input.trim())) return text;
    if (field) return field + timeValue(parts);
    if (isNaN(Date.parse(`${dateOf(day)}T${clock}`))) return text;
    return `(${[...fields.map((name) => `${name}:${timeValue(parts)}`), `text:"${text}"`].join(' OR ')})`;
  });
