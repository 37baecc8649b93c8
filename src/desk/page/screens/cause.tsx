// One cause: what failed, since when, and for whom.
import { get, getText, optional, type Task } from '../api/client';
import { findLetters } from '../api/scans';
import type { Group, Job, Reply, Schema } from '../api/types';
import { Card, Empty, Fact, Facts, Notice, PageHeader, QueueLink, Time } from '../components/basics';
import { CauseBadge, CauseTitle, REASONS } from '../components/causes';
import { Bars } from '../components/charts';
import { Actions } from '../components/dialog';
import { Differences, useComparison } from '../components/differences';
import { JobNotice, loadRunningJobs, loadWaitingJobs } from '../components/jobs';
import { LetterTable, homeQueue, useBulkActions, useSelection } from '../components/letters';
import { defineScreen, type Loaded } from '../components/screen';
import { Pager } from '../components/table';
import { TraceCard } from '../components/trace';
import { GroupingDialog, GroupingNotice } from '../dialogs/grouping';
import { NoteDialog } from '../dialogs/note';
import { EXTERNAL_CONSUMERS, PauseDialog } from '../dialogs/queue';
import { RedriveDialog } from '../dialogs/redrive';
import { ResolveDialog } from '../dialogs/resolve';
import { findFacets, type Facet } from '../lib/facets';
import { term } from '../lib/filter';
import { count, duration, number, percent, secondsSince } from '../lib/format';
import { href, type Route } from '../state/route';
import { readableBy } from '../state/session';

const PAGE = 25;
const FACET_LETTERS = 100;
const FACET_BYTES = 2048;
const FACETS_MAX = 8;
/** A cause with a more recent failure counts as ongoing. */
const ONGOING_SECONDS = 30;

async function loadLetters(q: string, cursor: string | undefined, task: Task) {
  const [page, sample] = await Promise.all([
    findLetters({ q, cursor }, PAGE, task),
    getText('/dead', { q, limit: FACET_LETTERS, preview: FACET_BYTES }),
  ]);
  const newest = (JSON.parse(sample) as Reply<'/dead'>).letters.at(0);
  const history = newest && (await optional(get('/queues/{queue}/messages/{id}/attempts', { queue: homeQueue(newest), id: newest.id })));
  return { ...page, newest, failure: history?.attempts.findLast(({ event }) => event === 'failed'), facets: findFacets(sample) };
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
  const [queue, page, jobs] = await Promise.all([
    optional(get('/queues/{queue}', { queue: group.queue })),
    isReadable ? optional(loadLetters(filter, query.after, task)) : null,
    loadJobs(group, filter),
  ]);
  return { filter, group, queue, page, jobs };
}

function Summary({ group }: { group: Group }) {
  if (group.count === 0)
    return (
      <>No dead letters remain. {group.open > 0 && `${count(group.open, 'redriven message is', 'redriven messages are')} in progress.`}</>
    );
  return (
    <>
      <b>{count(group.count, 'dead letter')}</b> in {group.queue}
      {group.stored_in && ` (DLQ: ${group.stored_in})`}. First seen <Time at={group.first_seen} exact />, last seen{' '}
      <Time at={group.last_seen} />.
      {group.versions.length > 0 &&
        ` Worker version ${group.versions.map((entry) => `${entry.version} (${number(entry.count)})`).join(', ')}.`}
      {group.regressed_at && ` It returned after ${duration(group.quiet_seconds ?? 0)} without failures.`}
    </>
  );
}

function describeFrame({ function: name, file, line }: NonNullable<Schema['Trace']['culprit']>) {
  const base = file.replace(/.*[\\/]/, '');
  return (name && base ? `${name} (${base})` : name || base) + (line ? `, line ${line}` : '');
}

function RootCause({ group, letter, trace }: { group: Group; letter?: Schema['Message']; trace?: Schema['Trace'] }) {
  const reported = letter && ([letter.error_class, letter.last_error].filter(Boolean).join(': ') || REASONS[group.reason]);
  const root = trace?.root_class ? [trace.root_class, trace.root_message].filter(Boolean).join(': ') : reported;
  const culprit = trace?.culprit ? describeFrame(trace.culprit) : group.culprit;
  if (!root && !culprit) return null;
  return (
    <Card title="Root cause" aside={root && <small>Of the newest dead letter</small>}>
      {root && <p className="root-cause">{root}</p>}
      <Facts>
        <Fact label="Culprit">{culprit && <code>{culprit}</code>}</Fact>
        <Fact label="Reported">{reported && !root?.endsWith(reported) && reported}</Fact>
      </Facts>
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

function Frequency({ group }: { group: Group }) {
  const [values, unit, start] =
    secondsSince(group.first_seen) < 3600 ? [group.deaths_by_minute, 'minute', '1 h ago'] : [group.deaths_by_hour, 'hour', '24 h ago'];
  return (
    <Card title={`Dead letters per ${unit}`} aside={<small>Peak: {number(Math.max(...values))}</small>}>
      <Bars values={values} label={`Dead letters since ${start}`} large />
      <small className="axis">
        <span>{start}</span>
        <span>now</span>
      </small>
    </Card>
  );
}

function View({ filter, group, queue, page, jobs }: Loaded<typeof load>) {
  const comparison = useComparison(group.key);
  const selection = useSelection();
  const bulkActions = useBulkActions(selection, { queue: group.queue, filter, total: group.count });
  const isCollected = page?.newest?.source != null && !page.newest.source.live;
  const isOngoing = !isCollected && group.count > 0 && !queue?.paused && secondsSince(group.last_seen) < ONGOING_SECONDS;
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
        actions={[
          queue != null && {
            name: 'pause',
            label: `${queue.paused ? 'Resume' : 'Pause'} ${queue.queue}`,
            shortcut: 'p',
            primary: isOngoing,
            disabled: isCollected && !queue.paused && EXTERNAL_CONSUMERS,
            dialog: <PauseDialog queue={queue} />,
          },
          group.count > 0 && {
            name: 'sample',
            label: 'Send a sample',
            shortcut: 's',
            primary: !isOngoing && !jobs.length,
            dialog: <RedriveDialog queue={group.queue} filter={filter} isSample />,
          },
          ...(group.count ? bulkActions : []),
          { name: 'note', label: group.owner ? 'Owner and note' : 'Assign to me', shortcut: 'n', dialog: <NoteDialog group={group} /> },
          group.state !== 'resolved' && { name: 'resolve', label: 'Resolve', dialog: <ResolveDialog group={group} /> },
          { name: 'grouping', label: 'Mute, merge or split', dialog: <GroupingDialog group={group} /> },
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
      <GroupingNotice group={group} />
      {group.note && (
        <Notice>
          <b>Note:</b> {group.note}
        </Notice>
      )}
      <RootCause group={group} letter={page?.newest} trace={page?.failure?.trace} />
      {comparison && comparison.letters > 0 && (
        <Differences comparison={comparison} queue={group.source_queue ?? group.queue} filter={filter} />
      )}
      {!hasBaseline && facets}
      {page?.failure?.detail && <TraceCard attempt={page.failure} />}
      {hasBaseline && facets}
      <Frequency group={group} />
      <Card title="Dead letters" aside={page && <a href={href('letters', '', { q: filter })}>Filter or export</a>}>
        {page ? (
          <LetterTable letters={page.letters} filter={filter} selection={selection} isOneCause />
        ) : (
          <Empty>Viewing messages requires the read role on this queue.</Empty>
        )}
        <Pager next={page?.next} />
      </Card>
    </>
  );
}

export const Cause = defineScreen(load, View);
