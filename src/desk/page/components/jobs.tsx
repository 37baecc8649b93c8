import { get, optional } from '../api/client';
import type { Job, Plan, Schema } from '../api/types';
import { capitalize, count, humanize, number, sentence, withPeriod } from '../lib/format';
import { href } from '../state/route';
import { Badge, Fact, Facts, Notice, Time, type Tone } from './basics';

export const jobName = (job: Job) => `${job.kind === 'cancel' ? 'Cancellation' : capitalize(job.kind)} ${job.id}`;
export const jobHref = (job: Job, action?: string) => href(job.kind === 'redrive' ? 'redrive' : 'discard', job.id, { do: action });
export const isActive = (job: Job) => job.state === 'running' || job.state === 'sampling' || job.state === 'waiting';
export const hasEnded = (job: Job) => job.state === 'done' || job.state === 'cancelled';
/** It sends to a broker, and has stopped for another reason than to wait for approval. */
export const isUnproven = (job: Job) => Boolean(job.outbound) && job.state === 'stopped' && !job.awaiting_approval;

/** All kinds of job share one sequence of IDs. */
export const loadJob = async (id: string | number) => (await optional(get('/redrives/{id}', { id }))) ?? get('/discards/{id}', { id });

/** Redrives that hold their messages until an operator resumes or cancels them. */
export async function loadWaitingJobs() {
  const pages = await Promise.all(['stopped', 'paused'].map((state) => get('/redrives', { state })));
  return pages.flatMap((page) => page.redrives);
}

export async function loadRunningJobs() {
  const pages = await Promise.all(['waiting', 'sampling', 'running'].map((state) => get('/redrives', { state })));
  return pages.flatMap((page) => page.redrives);
}

const STATE_TONES: Record<Job['state'], Tone> = {
  waiting: 'info',
  sampling: 'info',
  running: 'info',
  paused: 'warn',
  stopped: 'bad',
  cancelled: 'neutral',
  done: 'good',
};

export const JobBadge = ({ job }: { job: Job }) =>
  job.awaiting_approval ? (
    <Badge tone="good">Sample finished</Badge>
  ) : (
    <Badge tone={job.state === 'done' && (job.died_again || job.unverified || job.skipped_by.refused) ? 'warn' : STATE_TONES[job.state]}>
      {capitalize(job.state)}
    </Badge>
  );

/** Together with `remaining`, the outcomes add up to `selected`. */
export function outcomesOf(job: Job): { label: string; value: number; tone: Tone }[] {
  const discarded = { label: 'Discarded', value: job.discarded, tone: 'neutral' } as const;
  const skipped = { label: 'Skipped', value: job.skipped, tone: 'warn' } as const;
  if (job.kind !== 'redrive') return [discarded, skipped];
  return [
    // An external broker's consumers do not report success.
    {
      label: job.return ? 'Put back' : job.outbound ? 'Not returned' : 'Succeeded',
      value: job.succeeded + (job.not_returned ?? 0) - (job.unverified ?? 0),
      tone: isUnproven(job) ? 'neutral' : 'good',
    },
    ...(job.unverified ? [{ label: 'Unverified', value: job.unverified, tone: 'neutral' } as const] : []),
    { label: 'Failed again', value: job.died_again, tone: 'bad' },
    { label: 'In progress', value: job.open - (job.unsent ?? 0), tone: 'info' },
    ...(job.unsent ? [{ label: 'Unconfirmed', value: job.unsent, tone: 'neutral' } as const] : []),
    ...(job.discarded ? [discarded] : []),
    skipped,
  ];
}

export function jobSummary(job: Job) {
  const outcomes = outcomesOf(job).filter(({ value }) => value > 0);
  const list = outcomes.map(({ label, value }) => `${number(value)} ${label.toLowerCase()}`).join(', ');
  const result = `${outcomes.length === 1 && (job.not_returned ?? job.succeeded) > 1 && (job.awaiting_approval || !job.remaining) ? 'All ' : ''}${list || 'No messages processed'}.`;
  if (job.awaiting_approval) return `${result} ${count(job.remaining, 'message is', 'messages are')} waiting for your decision.`;
  if (job.stop_reason) return sentence(job.stop_reason);
  if (job.selecting) return 'Selecting messages.';
  if (job.state === 'waiting') return `${count(job.remaining, 'message')} will be sent when the fix is deployed.`;
  return hasEnded(job) || !job.remaining ? result : `${result} ${number(job.remaining)} remaining.`;
}

const SKIP_REASONS: Record<string, string> = {
  redrive_limit: 'at the redrive limit',
  other_job: 'held by another job',
  edited: 'replaced by an edited copy',
  unsendable: 'that cannot be sent',
  refused: 'refused',
  withdrawn: 'withdrawn before they were sent or processed',
  homeless: 'from a deleted queue',
};

export const skipSummary = (job: Job | Plan) =>
  Object.entries(job.skipped_by)
    .map(([reason, n]) => `${number(n)} ${SKIP_REASONS[reason] ?? humanize(reason).toLowerCase()}`)
    .join(', ');

export const failedVersions = ({ versions }: Job | Plan) => versions.map(({ version }) => version).join(' or ');

const oldVersions = ({ versions }: Job | Plan) =>
  versions
    .filter(({ claiming }) => claiming)
    .map((entry) => `worker version ${entry.version} failed ${number(entry.count)} of these messages and was running recently`)
    .join('; ');

export const Warnings = ({ of }: { of: Job | Plan | Schema['SendCheck'] }) => (
  <>
    {of.warnings.map(({ code, message }) => (
      <Notice key={message} tone={code === 'broker_note' ? 'info' : 'warn'}>
        <b>{code === 'broker_note' ? 'Note' : 'Warning'}:</b>{' '}
        {withPeriod((code === 'old_version' && 'versions' in of && oldVersions(of)) || message)}
      </Notice>
    ))}
  </>
);

/** The destinations in a source's broker. */
export const TopicsFact = ({ topics = [] }: { topics?: Schema['CheckedTopics'] }) => (
  <Fact label="Destination">
    {topics.length > 0 &&
      topics.map(({ name, consumer, letters }, index) => (
        <span key={index} className="block">
          <code>{name}</code>
          {consumer && consumer !== name && ` for ${consumer}`}: {count(letters, 'message')}
        </span>
      ))}
  </Fact>
);

export const JobNotice = ({ job }: { job: Job }) => (
  <Notice tone={job.awaiting_approval ? 'good' : 'info'}>
    <a href={jobHref(job)}>{jobName(job)}</a>
    {isActive(job) && (job.state === 'waiting' ? ' is waiting' : ' is running')}: {jobSummary(job)}{' '}
    {job.awaiting_approval && <a href={jobHref(job, 'resume')}>Send the remaining {number(job.remaining)}</a>}
  </Notice>
);

export const PlanFacts = ({ plan }: { plan: Plan }) => (
  <Facts>
    <Fact label="Selection">
      <b>{count(plan.selected, 'message')}</b> of {plan.queue} that died until <Time at={plan.created_at} exact />
    </Fact>
    <Fact label="Filter">{plan.filter && <code>{plan.filter}</code>}</Fact>
    <TopicsFact topics={plan.topics} />
    <Fact label="Skipped">{skipSummary(plan)}</Fact>
    <Fact label="Held by">
      {plan.other_jobs?.map((id) => (
        <a key={id} className="block" href={href('job', id)}>
          Job {id}
        </a>
      ))}
    </Fact>
    <Fact label="Excluded">{plan.unjudged > 0 && `${number(plan.unjudged)} for which the filter could not be evaluated`}</Fact>
  </Facts>
);
