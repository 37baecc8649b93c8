// One redrive, discard, purge or cancel job.
import { get, optional, post, request, type Task } from '../api/client';
import { findLetters } from '../api/scans';
import type { Job } from '../api/types';
import { Card, Fact, Facts, Notice, PageHeader, QueueLink, Stat, Stats, Time } from '../components/basics';
import { CauseTitle, REASONS } from '../components/causes';
import { Meter } from '../components/charts';
import { Actions, Dialog, type Action } from '../components/dialog';
import { AuditFields, Choice, type Values } from '../components/forms';
import {
  JobBadge,
  Warnings,
  failedVersions,
  hasEnded,
  isActive,
  isUnproven,
  jobName,
  jobSummary,
  loadJob,
  outcomesOf,
  skipSummary,
} from '../components/jobs';
import { defineScreen, type Loaded } from '../components/screen';
import { RecallDialog } from '../dialogs/recall';
import { RateInput, RedriveDialog } from '../dialogs/redrive';
import { term } from '../lib/filter';
import { count, duration, number, percent, sum, withPeriod } from '../lib/format';
import { REFRESH_MS } from '../state/resource';
import { href, type Route } from '../state/route';
import { readableBy, useSession } from '../state/session';

const FAILURES_MAX = 100;

/** Groups the newest repeat failures by cause. Messages that the job has not sent died before its fence. */
async function loadFailures(job: Job, task: Task) {
  const q = `${term('queue', job.to ?? job.queue!)} job:${job.id}`;
  const { letters } = await findLetters({ q }, Math.min(job.died_again, FAILURES_MAX), task);
  const causes = new Map<string, { title: string; total: number }>();
  for (const { death, error_class, last_error, reason } of letters) {
    if (!death?.group || death.dead_seq <= job.fence) continue;
    causes.set(death.group, {
      title: [error_class ?? REASONS[reason!], last_error].filter(Boolean).join(': '),
      total: (causes.get(death.group)?.total ?? 0) + 1,
    });
  }
  return [...causes];
}

/** The audit log has an entry for each step of an undo. */
async function countRestored(job: Job) {
  const { entries } = await get('/audit', { action: 'undiscard', queue: job.queue, order: 'newest', limit: 1000 });
  return sum(entries.filter(({ result }) => result === `of discard ${job.id}`).map((entry) => entry.count ?? 0));
}

async function load({ screen, id }: Route, task: Task) {
  const job = await (screen === 'discard' ? get('/discards/{id}', { id }) : loadJob(id));
  const isBlocked = job.warnings.some(({ code }) => code === 'paused');
  const keys = Array.from((job.filter ?? '').matchAll(/(?:^|[\s(])group:(v\d+:[\da-f]+)/g), ([, key]) => key);
  const [failures, undo, destination, causes, restored] = await Promise.all([
    job.died_again ? optional(loadFailures(job, task)) : null,
    job.kind === 'discard' && hasEnded(job) ? optional(post('/discards/{id}/undo', { id }, { dry_run: true })) : null,
    isBlocked ? optional(get('/queues/{queue}', { queue: job.to ?? job.queue })) : null,
    Promise.all([...new Set(keys)].map((key) => optional(get('/groups/{key}', { key })))),
    job.kind === 'discard' && hasEnded(job) ? optional(countRestored(job)) : null,
  ]);
  return {
    job,
    causes: causes.filter((cause) => cause !== null),
    restored,
    failures: failures ?? [],
    restorable: undo?.undiscarded,
    pausedQueue: destination?.paused ? destination : null,
  };
}

type Data = Loaded<typeof load>;

const change = (job: Job, body: object) =>
  request('patch', job.kind === 'redrive' ? '/redrives/{id}' : '/discards/{id}', { id: job.id }, { body });

const StateDialog = ({ job, verb, state, children }: { job: Job; verb: string; state: Job['state']; children: string }) => (
  <Dialog
    title={`${verb} ${job.kind} ${job.id}`}
    confirm={`${verb} the job`}
    danger={state === 'cancelled'}
    submit={({ reason }) => change(job, { state, reason })}
  >
    <p>{children}</p>
    <AuditFields />
  </Dialog>
);

function ResumeDialog({ job, pausedQueue }: Data) {
  async function submit({ reason, resume }: Values) {
    await change(job, { state: 'running', reason });
    if (resume) await post('/queues/{queue}/resume', { queue: pausedQueue?.queue }, { reason });
  }
  return (
    <Dialog title={`Continue ${job.kind} ${job.id}`} confirm={`Continue with ${number(job.remaining)}`} submit={submit}>
      <p>{jobSummary(job)}</p>
      <Warnings of={job} />
      {pausedQueue && (
        <Choice
          name="resume"
          label={`Also resume ${pausedQueue.queue}`}
          help={`Workers then also receive its ${count(pausedQueue.counts.ready, 'ready message')}.`}
        />
      )}
      <AuditFields />
    </Dialog>
  );
}

const RateDialog = ({ job }: { job: Job }) => (
  <Dialog title="Change the rate" confirm="Save" submit={({ rate, reason }) => change(job, { rate: Number(rate) || null, reason })}>
    <RateInput defaultValue={job.rate ?? ''} />
    <AuditFields />
  </Dialog>
);

const RestoreDialog = ({ job: { id }, restorable = 0 }: Data) => (
  <Dialog
    title="Restore discarded messages"
    confirm={`Restore ${number(restorable)}`}
    submit={({ reason }) => post('/discards/{id}/undo', { id }, { reason })}
  >
    <p>The messages become dead letters again, with their history.</p>
    <AuditFields />
  </Dialog>
);

function actionsOf(data: Data): (Action | false)[] {
  const { job, restorable = 0 } = data;
  const isOpen = !hasEnded(job);
  const isRedrive = job.kind === 'redrive';
  // Ages are measured from the job's plan, so this selects later deaths other than the job's own.
  const newer = `${job.filter ? `(${job.filter}) ` : ''}-job:${job.id} age:<=0s`;
  return [
    isActive(job) && {
      name: 'hold',
      label: 'Pause',
      shortcut: 'p',
      dialog: (
        <StateDialog job={job} verb="Pause" state="paused">
          The job keeps its remaining messages. Those in progress can finish.
        </StateDialog>
      ),
    },
    isOpen &&
      !isActive(job) && {
        name: 'resume',
        label: isRedrive && job.remaining ? `Send the remaining ${number(job.remaining)}` : 'Continue',
        shortcut: 'p',
        primary: true,
        dialog: <ResumeDialog {...data} />,
      },
    isOpen && isRedrive && { name: 'rate', label: 'Change rate', dialog: <RateDialog job={job} /> },
    isOpen && {
      name: 'cancel',
      label: 'Cancel',
      shortcut: 'c',
      dialog: (
        <StateDialog job={job} verb="Cancel" state="cancelled">
          The remaining messages stay as they are. Completed work is not undone.
        </StateDialog>
      ),
    },
    Boolean(job.outbound && job.not_returned) && {
      name: 'recall',
      label: 'Recall',
      dialog: <RecallDialog queue={job.queue!} job={job.id} />,
    },
    restorable > 0 && { name: 'undo', label: `Restore ${number(restorable)}`, shortcut: 'u', dialog: <RestoreDialog {...data} /> },
    isRedrive &&
      !job.filter?.includes('[masked]') && // the shown filter would select other letters
      Boolean(job.new_since) && {
        name: 'again',
        label: `Redrive ${job.new_since_complete ? count(job.new_since!, 'newer message') : 'newer messages'}`,
        dialog: <RedriveDialog queue={job.queue!} filter={newer} agesFromMs={job.ages_from_ms} />,
      },
  ];
}

/** The server omits the filter unless the user may read the job's queue. */
function FilterFact({ job }: { job: Job }) {
  const session = useSession();
  const isKnown = session.roles.includes('read') && readableBy(session)(job.queue ?? '');
  return <Fact label="Filter">{job.filter ? <code>{job.filter}</code> : isKnown ? 'All messages' : 'Requires the read role'}</Fact>;
}

const Details = ({ job, causes }: Data) => (
  <Card title="Details">
    <Facts>
      <Fact label="Started">
        <Time at={job.created_at} exact /> by {job.actor}
      </Fact>
      <Fact label="Ended">{job.ended_at && <Time at={job.ended_at} exact />}</Fact>
      <Fact label="Reason">{[job.why, job.reason].filter(Boolean).join(': ')}</Fact>
      <Fact label={causes.length > 1 ? 'Causes' : 'Cause'}>
        {causes.length > 0 &&
          causes.map((cause) => (
            <a key={cause.key} className="block" href={href('cause', cause.key)}>
              <CauseTitle group={cause} />
            </a>
          ))}
      </Fact>
      <FilterFact job={job} />
      <Fact label="Destination">{job.to ? <QueueLink name={job.to} /> : job.return ? 'Where the messages were collected' : job.topic}</Fact>
      {job.kind === 'redrive' && (
        <>
          <Fact label="Sends">
            {job.when_deployed &&
              (job.probes ? 'After a successful probe' : `While workers are active and none runs version ${failedVersions(job)}`)}
          </Fact>
          <Fact label="Failed samples">{Boolean(job.failed_samples) && `${job.failed_samples} of at most ${job.max_failed_samples}`}</Fact>
          <Fact label="Window">{job.window && count(job.window, 'message')}</Fact>
          <Fact label="Time left">{job.estimated_seconds && `About ${duration(job.estimated_seconds)}`}</Fact>
          <Fact label="Rate">{job.rate ? `${job.rate} per second` : 'Unlimited'}</Fact>
          <Fact label="Sample">{job.sample > 0 && count(job.sample, 'message')}</Fact>
          <Fact label="Evidence">{job.without_evidence && 'Not required'}</Fact>
          <Fact label="Stops if">{job.stop_if != null && `More than ${percent(job.stop_if)} fail again`}</Fact>
        </>
      )}
      <Fact label="No proof">{job.state !== 'stopped' && job.missing_proof && withPeriod(job.missing_proof)}</Fact>
      <Fact label="Skipped">{skipSummary(job)}</Fact>
    </Facts>
  </Card>
);

function View(data: Data) {
  const { job, failures, restorable, restored } = data;
  const outcomes = outcomesOf(job);
  const isSample = job.state === 'sampling' || job.awaiting_approval;
  const released = job.discarded - (restorable ?? job.discarded);
  return (
    <>
      <PageHeader
        title={`${jobName(job)}: ${count(job.selected, 'message')}`}
        badge={<JobBadge job={job} />}
        crumbs={
          <>
            <a href={href('redrives')}>Redrives</a>
            {job.queue && <QueueLink name={job.queue} />}
          </>
        }
        actions={<Actions actions={actionsOf(data)} />}
      >
        {jobSummary(job)}{' '}
        {released > 0 &&
          `Since then, ${count(released, 'was', 'were')} restored${(restored ?? 0) < released ? ' or permanently deleted' : ''}.`}
      </PageHeader>
      {!hasEnded(job) && <Warnings of={job} />}
      {job.waiting_for && (
        <Notice>
          {job.state === 'waiting' ? 'Waiting for the deployment' : job.state === 'sampling' ? 'The sample is waiting' : 'Waiting'}:{' '}
          {withPeriod(job.waiting_for)}
        </Notice>
      )}
      {isUnproven(job) && (
        <Notice tone="warn">
          Check the consumer first, because sending the remaining messages overrides this stop. If you cancel, they stay dead letters.
        </Notice>
      )}
      {job.refusal && <Notice tone="warn">The latest refusal: {withPeriod(job.refusal)}</Notice>}
      {Boolean(job.new_since) && (
        <Notice>
          {!job.new_since_complete && 'At least '}
          {count(job.new_since!, 'matching message')} died after this job started.
        </Notice>
      )}
      <Card title={isSample ? `Sample of ${number(job.sample)}` : 'Progress'}>
        <Meter parts={isSample ? outcomes.slice(0, -1) : outcomes} total={isSample ? job.sample : job.selected} />
        <Stats>
          {outcomes.map((outcome) => (
            <Stat key={outcome.label} {...outcome} />
          ))}
          <Stat label={job.kind === 'redrive' ? 'Not sent yet' : 'Remaining'} value={job.remaining} />
        </Stats>
      </Card>
      {failures.length > 0 && (
        <Card title="Why they failed again" aside={job.died_again > FAILURES_MAX && <small>Newest {FAILURES_MAX}</small>}>
          <ul className="items">
            {failures.map(([key, { title, total }]) => (
              <li key={key}>
                <a href={href('cause', key)}>{title.slice(0, 160)}</a> {number(total)}
              </li>
            ))}
          </ul>
        </Card>
      )}
      <Details {...data} />
    </>
  );
}

export const JobScreen = defineScreen(load, View, (data) => (data && (isActive(data.job) || data.job.open) ? 1000 : REFRESH_MS));
