import type { Group, Schema } from '../api/types';
import { humanize, secondsSince } from '../lib/format';
import { Badge } from './basics';

const DAY_SECONDS = 86400;

export const REASONS: Record<Schema['Reason'], string> = {
  max_retries: 'Attempt limit reached',
  permanent: 'Permanent failure',
  rejected: 'Rejected by a consumer',
  expired: 'Time to live expired',
  max_length: 'Queue was full',
  delivery_limit: 'Delivery limit reached',
  lease_expired: 'Lease expired',
  unroutable: 'No route',
  manual: 'Removed by an operator',
};

/** The placeholders for the variable parts of a title. */
const PLACEHOLDERS: Record<string, string> = {
  n: 'number',
  s: 'text',
  id: 'ID',
  ptr: 'pointer',
  email: 'email',
  url: 'URL',
  path: 'path',
  time: 'time',
  addr: 'address',
  unit: 'unit',
  '*': 'text',
};
const PLACEHOLDER = new RegExp(`<(${Object.keys(PLACEHOLDERS).join('|').replace('*', '[*]')})>`);

export function CauseTitle({ group }: { group: Group }) {
  return (
    <>
      {group.title === group.reason
        ? REASONS[group.reason]
        : group.title.split(PLACEHOLDER).map((part, index) => (index % 2 ? <var key={index}>{PLACEHOLDERS[part]}</var> : part))}
      {group.distinction && <small> [{group.distinction}]</small>}
    </>
  );
}

export function CauseBadge({ group }: { group: Group }) {
  if (group.state === 'resolved') return <Badge tone="good">Resolved</Badge>;
  if (group.muted) return <Badge>Muted</Badge>;
  if (group.count === 0) return <Badge tone="info">Redriven</Badge>;
  if (group.state !== 'open') return <Badge>{humanize(group.state)}</Badge>;
  if (group.regressed_at && secondsSince(group.regressed_at) < DAY_SECONDS) return <Badge tone="bad">Regressed</Badge>;
  if (secondsSince(group.first_seen) < DAY_SECONDS) return <Badge tone="bad">New</Badge>;
  const isGrowing = group.last_hour > 5 && group.last_hour > (2 * group.last_day) / 24;
  return isGrowing ? <Badge tone="bad">Growing</Badge> : <Badge tone="warn">Open</Badge>;
}
