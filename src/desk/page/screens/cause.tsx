// One cause: what failed, since when, and for whom.
import { get, getText, optional, type Task } from '../api/client';
import { findLetters, findMessages } from '../api/scans';
import type { Group, Job, Message, Reply, Schema } from '../api/types';
import { Card, Empty, Fact, Facts, Notice, PageHeader, QueueLink, Time } from '../components/basics';
import { CauseBadge, CauseTitle, REASONS, causeCounts, isAcknowledged, isFailing, isRecovered, retryingOf } from '../components/causes';
import { Bars } from '../components/charts';
import { Actions } from '../components/dialog';
import { Differences, useComparison, type Subject } from '../components/differences';
import { JobNotice, loadRunningJobs, loadWaitingJobs } from '../components/jobs';
import { LetterTable, PayloadPreview, homeQueue, useBulkActions, useSelection } from '../components/letters';
import { NextAttempt } from '../components/message';
import { defineScreen, type Loaded } from '../components/screen';
import { Pager, Table } from '../components/table';
import { TraceCard } from '../components/trace';
import { AcknowledgeDialog } from '../dialogs/acknowledge';
import { GroupingDialog, GroupingNotice } from '../dialogs/grouping';
import { NoteDialog } from '../dialogs/note';
import { EXTERNAL_CONSUMERS, PauseDialog } from '../dialogs/queue';
import { RedriveDialog } from '../dialogs/redrive';
import { ResolveDialog } from '../dialogs/resolve';
import { RetryDialog } from '../dialogs/retry';
import { findFacets, type Facet } from '../lib/facets';
import { term } from '../lib/filter';
import { count, duration, number, percent, secondsSince, sum } from '../lib/format';
import { withoutPackage } from '../lib/title';
import { href, type Route } from '../state/route';
import { readableBy } from '../state/session';

const PAGE = 25;
const RETRYING_PAGE = 10;
const FACET_LETTERS = 100;
const FACET_BYTES = 2048;
const FACETS_MAX = 8;

async function loadLetters(q: string, cursor: string | undefined, task: Task) {
  const [page, sample] = await Promise.all([
    findLetters({ q, cursor }, PAGE, task),
    getText('/dead', { q, limit: FACET_LETTERS, preview: FACET_BYTES }),
  ]);
  return { ...page, newest: (JSON.parse(sample) as Reply<'/dead'>).letters.at(0), facets: findFacets(sample) };
}

/** The last failure of the newest dead letter, or else of the newest retrying message. */
async function loadFailure(group: Group, letter?: Message) {
  const id = letter?.id ?? group.retrying?.newest_id;
  const queue = letter ? homeQueue(letter) : group.queue;
  const history = id ? await optional(get('/queues/{queue}/messages/{id}/attempts', { queue, id })) : null;
  return history?.attempts.findLast(({ event }) => event === 'failed');
}

/** The unfinished redrives that cover the cause: by their filter, or because they hold one of its letters. */
async function loadJobs(group: Group, filter: string) {
  async function covers(job: Job) {
    if (job.queue !== group.queue && job.queue !== group.stored_in) return false;
    if (!job.filter || (job.filter.includes(filter) && !job.filter.includes(`-${filter}`))) return true;
    return Boolean((await optional(get('/dead', { q: `${filter} job:${job.id}`, limit: 1, payload: 'no' })))?.letters.length);
  }
  const all = (await Promise.all([loadRunningJobs(), loadWaitingJobs()])).flat();
  const isCovering = await Promise.all(all.map(covers));
  return all.filter((_, index) => isCovering[index]);
}

async function load({ id: key, query }: Route, task: Task) {
  const filter = term('group', key);
  const [group, session] = await Promise.all([get('/groups/{key}', { key }), get('/session')]);
  const isReadable = [group.queue, group.stored_in ?? group.queue].some(readableBy(session));
  const retryingParams = { queue: group.queue, status: 'pending', q: filter, after: query.retrying_after };
  const [queue, page, retrying, jobs] = await Promise.all([
    optional(get('/queues/{queue}', { queue: group.queue })),
    isReadable ? optional(loadLetters(filter, query.after, task)) : null,
    isReadable && retryingOf(group) > 0 ? optional(findMessages(retryingParams, RETRYING_PAGE, task)) : null,
    loadJobs(group, filter),
  ]);
  return { filter, group, queue, page, retrying, jobs, failure: isReadable ? await loadFailure(group, page?.newest) : undefined };
}

function Summary({ group }: { group: Group }) {
  const { retrying } = group;
  if (isRecovered(group))
    return (
      <>
        No message in {group.queue} fails this way any more. First seen <Time at={retrying?.first_failed_at} exact />, last seen{' '}
        <Time at={retrying?.last_failed_at} exact />.
      </>
    );
  if (group.count === 0 && !retrying)
    return (
      <>No dead letters remain. {group.open > 0 && `${count(group.open, 'redriven message is', 'redriven messages are')} in progress.`}</>
    );
  const versions = group.count
    ? group.versions.map((entry) => `${entry.version} (${number(entry.count)})`)
    : (retrying?.versions ?? []).map(({ version }) => version);
  const seen = group.count ? group : { first_seen: retrying?.first_failed_at, last_seen: retrying?.last_failed_at };
  return (
    <>
      <b>{causeCounts(group)}</b> in {group.queue}
      {group.stored_in && ` (DLQ: ${group.stored_in})`}.{' '}
      {isFailing(group) ? (
        <>
          Failing since <Time at={retrying?.failing_since} exact />.
        </>
      ) : (
        <>
          First seen <Time at={seen.first_seen} exact />, last seen <Time at={seen.last_seen} />.
        </>
      )}
      {versions.length > 0 && ` Worker version ${versions.join(', ')}.`}
      {group.regressed_at && ` It returned after ${duration(group.quiet_seconds ?? 0)} without failures.`}
    </>
  );
}

function describeFrame({ function: name, file, line }: NonNullable<Schema['Trace']['culprit']>) {
  const base = file.replace(/.*[\\/]/, '');
  return (name && base ? `${name} (${base})` : name || base) + (line ? `, line ${line}` : '');
}

/** Leaves out an error that the title already names and the stack trace spells out. */
function RootCause({ group, letter, failure }: { group: Group; letter?: Message; failure?: Schema['Attempt'] }) {
  const trace = failure?.trace;
  const [errorClass, error] = letter ? [letter.error_class, letter.last_error] : [failure?.error_class, failure?.error];
  const reported = (letter ?? failure) && ([errorClass, error].filter(Boolean).join(': ') || REASONS[group.reason]);
  const root = trace?.root_class ? [trace.root_class, trace.root_message].filter(Boolean).join(': ') : reported;
  const isRepeated = trace?.root_class ? group.title.startsWith(trace.root_class) : root === withoutPackage(group.title);
  const facts = {
    error: !isRepeated && root,
    culprit: trace?.culprit ? describeFrame(trace.culprit) : group.culprit,
    lines: group.lines?.map((x) => `${x.culprit}, line ${x.line}: ${x.count} of ${group.examined} examined`),
    reported: reported && root && !root.endsWith(reported) && !reported.endsWith(root) && withoutPackage(reported),
  };
  if (!Object.values(facts).some(Boolean)) return null;
  return (
    <Card title="Root cause" aside={root && <small>Of the newest {letter ? 'dead letter' : 'failure'}</small>}>
      <div className="root-cause">
        <Facts>
          <Fact label="Error">{facts.error && <code>{facts.error}</code>}</Fact>
          <Fact label="Culprit">{facts.culprit && <code>{facts.culprit}</code>}</Fact>
          <Fact label="Lines">
            {facts.lines?.map((text) => (
              <div key={text}>{text}</div>
            ))}
          </Fact>
          <Fact label="Reported">{facts.reported}</Fact>
        </Facts>
      </div>
    </Card>
  );
}

function Facets({ facets, filter, total }: { facets: Facet[]; filter: string; total: number }) {
  const list = (shown: Facet[]) => (
    <Facts>
      {shown.slice(0, FACETS_MAX).map(({ field, values }) => (
        <Fact key={field} label={<code>{field}</code>}>
          {values.slice(0, 3).map(({ value, share }) => (
            <a
              key={value}
              className={share === 1 ? 'facet shared' : 'facet'}
              href={href('letters', '', { q: `${filter} ${term(field, value)}` })}
            >
              {value.slice(0, 60) || '""'} <small>{share === 1 ? 'all' : percent(share)}</small>
            </a>
          ))}
        </Fact>
      ))}
    </Facts>
  );
  return (
    <Card title="Common values" aside={total > FACET_LETTERS && <small>In the newest {FACET_LETTERS}</small>}>
      {facets.length === 0 && <Empty>No key, header or payload field stands out.</Empty>}
      {list(facets.filter(({ values }) => values[0].share === 1))}
      {list(facets.filter(({ values }) => values[0].share < 1))}
    </Card>
  );
}

function Timeline({ group }: { group: Group }) {
  const retried = group.retrying?.failures_by_minute;
  const [deaths, unit, start] =
    retried || secondsSince(group.first_seen) < 3600
      ? [group.deaths_by_minute, 'minute', '1 h ago']
      : [group.deaths_by_hour, 'hour', '24 h ago'];
  const subject = retried ? 'Failures' : 'Dead letters';
  const peak = Math.max(...deaths.map((value, index) => value + (retried?.[index] ?? 0)));
  if (retried && peak === 0)
    return (
      <Card title="Failures per minute">
        <Empty>
          No failures in the last hour. <a href={href('queue', group.queue, { range: '24h' })}>View the queue's history</a>
        </Empty>
      </Card>
    );
  return (
    <Card title={`${subject} per ${unit}`} aside={<small>Peak: {number(peak)}</small>}>
      <Bars values={deaths} retried={retried} label={`${subject} since ${start}`} large />
      <div className="axis legend">
        <span>{start}</span>
        {retried && (
          <span>
            <small className="warn">Retried {number(sum(retried))}</small> <small className="bad">Dead {number(sum(deaths))}</small>
          </span>
        )}
        <span>now</span>
      </div>
    </Card>
  );
}

const subjectOf = (group: Group, filter: string): Subject =>
  group.count > 0
    ? { noun: 'dead letter', link: (more) => href('letters', '', { q: `${filter} ${more}` }) }
    : { noun: 'retrying message', link: (more) => href('queue', group.queue, { show: 'retry', q: `${filter} ${more}` }) };

const NOT_READABLE = <Empty>Viewing messages requires the read role on this queue.</Empty>;

const RetryingTable = ({ messages }: { messages: Message[] }) => (
  <Table
    label="Retrying messages"
    rows={messages}
    rowKey={(m) => m.id}
    empty="All of them are in progress."
    columns={[
      { title: 'ID', cell: (m) => <a href={href('letter', m.id)}>{m.id}</a> },
      { title: 'Error', className: 'clip', cell: (m) => m.last_error || m.error_class },
      { title: 'Payload', className: 'clip wide', cell: (m) => <PayloadPreview message={m} /> },
      { title: 'Failures', className: 'number wide', cell: (m) => m.retry_count },
      { title: 'Next attempt', cell: (m) => <NextAttempt message={m} /> },
    ]}
  />
);

function View({ filter, group, queue, page, retrying, jobs, failure }: Loaded<typeof load>) {
  const comparison = useComparison(group.key);
  const selection = useSelection();
  const [redrive, discard] = useBulkActions(selection, { queue: group.queue, filter, total: group.count });
  const hasLetters = group.count > 0;
  const until = group.acknowledged_until;
  const isCollected = page?.newest?.source != null && !page.newest.source.live;
  // Without successes to compare with, the common values are the best hint.
  const hasBaseline = Boolean(comparison?.succeeded);
  const facets = page?.newest && <Facets facets={page.facets} filter={filter} total={group.count} />;
  return (
    <>
      <PageHeader
        title={<CauseTitle group={group} />}
        badge={<CauseBadge group={group} />}
        crumbs={
          <>
            <a href={href('causes')}>Causes</a>
            <QueueLink name={group.queue} />
          </>
        }
      >
        <Summary group={group} /> {group.owner && `Assigned to ${group.owner}.`}
      </PageHeader>
      <Actions
        hasOneMain
        actions={[
          hasLetters && { ...redrive, primary: !jobs.length },
          retryingOf(group) > 0 && { name: 'retry', label: 'Retry now', primary: !hasLetters, dialog: <RetryDialog group={group} /> },
          hasLetters && {
            name: 'sample',
            label: 'Send a sample',
            shortcut: 's',
            dialog: <RedriveDialog queue={group.queue} filter={filter} isSample />,
          },
          queue != null && {
            name: 'pause',
            label: `${queue.paused ? 'Resume' : 'Pause'} ${queue.queue}`,
            shortcut: 'p',
            disabled: isCollected && !queue.paused && EXTERNAL_CONSUMERS,
            dialog: <PauseDialog queue={queue} />,
          },
          { name: 'note', label: group.owner ? 'Owner and note' : 'Assign to me', shortcut: 'n', dialog: <NoteDialog group={group} /> },
          group.state !== 'resolved' && { name: 'acknowledge', label: 'Acknowledge', dialog: <AcknowledgeDialog group={group} /> },
          group.state !== 'resolved' && { name: 'resolve', label: 'Resolve', dialog: <ResolveDialog group={group} /> },
          { name: 'grouping', label: 'Mute, merge or split', dialog: <GroupingDialog group={group} /> },
          hasLetters && discard,
        ]}
      />
      {jobs.map((job) => (
        <JobNotice key={job.id} job={job} />
      ))}
      {queue?.paused && (
        <Notice tone="warn">
          {queue.queue} was paused by {queue.paused.by} <Time at={queue.paused.since} />.
        </Notice>
      )}
      {until != null && (
        <Notice tone={isAcknowledged(group) ? undefined : 'warn'}>
          {isAcknowledged(group) ? 'Acknowledged until' : 'Was acknowledged until'} <Time at={until} exact />.{' '}
          {isAcknowledged(group) ? 'Only a surge or an outage pages again.' : 'Later failures can page again.'}
        </Notice>
      )}
      <GroupingNotice group={group} />
      {group.note && (
        <Notice>
          <b>Note:</b> {group.note}
        </Notice>
      )}
      <div className="columns">
        <Timeline group={group} />
        <RootCause group={group} letter={page?.newest} failure={failure} />
      </div>
      {comparison && comparison.letters > 0 && (
        <Differences comparison={comparison} queue={group.source_queue ?? group.queue} subject={subjectOf(group, filter)} />
      )}
      {!hasBaseline && facets}
      {failure?.detail && <TraceCard attempt={failure} />}
      {hasBaseline && facets}
      {retryingOf(group) > 0 && (
        <Card title="Retrying messages">
          {retrying ? <RetryingTable messages={retrying.messages} /> : NOT_READABLE}
          <Pager parameter="retrying_after" next={retrying?.next} />
        </Card>
      )}
      {(hasLetters || !group.retrying) && (
        <Card title="Dead letters" aside={page && <a href={href('letters', '', { q: filter })}>Filter or export</a>}>
          {page ? <LetterTable letters={page.letters} filter={filter} selection={selection} isOneCause /> : NOT_READABLE}
          <Pager next={page?.next} />
        </Card>
      )}
    </>
  );
}

export const Cause = defineScreen(load, View);
