import type { Group, Schema } from '../api/types';
import { count, secondsSince } from '../lib/format';
import { shortTitle } from '../lib/title';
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

/** `among` are the causes that are listed with it. */
export function CauseTitle({ group, among }: { group: Group; among?: Group[] }) {
  const parts = shortTitle(group.title, among).split(PLACEHOLDER);
  return (
    <span title={group.title}>
      {group.title === group.reason
        ? REASONS[group.reason]
        : parts.map((part, index) => (index % 2 ? <var key={index}>{PLACEHOLDERS[part]}</var> : part))}
      {group.distinction && <small> [{group.distinction}]</small>}
    </span>
  );
}

export const retryingOf = (group: Group) => group.retrying?.count ?? 0;
export const isFailing = (group: Group) => Boolean(group.retrying?.failing) && !group.muted;

/** Its messages failed, but none has died or is still retrying. */
export const isRecovered = (group: Group) => group.state === 'resolved' && group.total === 0 && group.retrying?.count === 0;

/** The state stays `acknowledged` after the acknowledgement has ended. */
export const isAcknowledged = (group: Group) => secondsSince(group.acknowledged_until ?? 0) < 0;

/** "530 retrying messages and 12 dead letters" */
export function causeCounts(group: Group) {
  const retrying = retryingOf(group) > 0 && count(retryingOf(group), 'retrying message');
  return [retrying, (group.count > 0 || !retrying) && count(group.count, 'dead letter')].filter(Boolean).join(' and ');
}

export function CauseBadge({ group }: { group: Group }) {
  if (isFailing(group)) return <Badge tone="bad">Failing</Badge>;
  if (group.state === 'resolved') return <Badge tone="good">{isRecovered(group) ? 'Recovered' : 'Resolved'}</Badge>;
  if (group.muted) return <Badge>Muted</Badge>;
  if (group.count === 0) return <Badge tone="info">{group.retrying ? 'Retrying' : 'Redriven'}</Badge>;
  if (group.state === 'acknowledged')
    return isAcknowledged(group) ? <Badge>Acknowledged</Badge> : <Badge tone="warn">Acknowledgement ended</Badge>;
  if (group.regressed_at && secondsSince(group.regressed_at) < DAY_SECONDS) return <Badge tone="bad">Regressed</Badge>;
  if (secondsSince(group.first_seen) < DAY_SECONDS) return <Badge tone="bad">New</Badge>;
  const isGrowing = group.last_hour > 5 && group.last_hour > (2 * group.last_day) / 24;
  return isGrowing ? <Badge tone="bad">Growing</Badge> : <Badge tone="warn">Open</Badge>;
}
