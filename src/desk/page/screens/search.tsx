// Searches message IDs, queue names, and the messages of all queues in any state.
import { get, optional, type Task } from '../api/client';
import { findLetters, findMessages, getMessages } from '../api/scans';
import type { ListedQueue, Message } from '../api/types';
import { Card, Notice, PageHeader, QueueLink, Time } from '../components/basics';
import { withFilterError } from '../components/forms';
import { ClassHint } from '../components/class_hint';
import { PayloadPreview, UnjudgedNotice, homeQueue } from '../components/letters';
import { MessageBadge, isDead } from '../components/message';
import { QueueTable } from '../components/queues';
import { defineScreen } from '../components/screen';
import { Table } from '../components/table';
import { isId, term, toFilter } from '../lib/filter';
import { count, sum } from '../lib/format';
import type { LoadTask } from '../state/resource';
import { href, withQuery, type Route } from '../state/route';
import { readableBy } from '../state/session';

const ROWS = 20;
const ROWS_MAX = 500;
const NAMED_MASKS_MAX = 5;
const QUEUE_PAGE = 1000;
const PARALLEL_SEARCHES = 5;
/** Up to this many requests run without a progress report. */
const QUIET_SEARCHES = 10;

interface Matches {
  messages: Message[];
  unjudged: number;
  hasMore: boolean;
}

interface Data {
  q: string;
  rows: number;
  byId?: Message | null;
  queues?: ListedQueue[];
  dead?: Matches;
  waiting?: Matches;
  finished?: Matches;
  /** The number of queues that were searched. Set when the search is complete. */
  searched?: number;
  /** The queues with a mask. Set only if no message matches. */
  masked?: ListedQueue[];
  error?: string;
}

async function listQueues(isReadable: (queue: string) => boolean, task: Task, policy: 'yes' | 'no' = 'no') {
  const all: ListedQueue[] = [];
  for (;;) {
    const { queues } = await get('/queues', { sort: 'name', after: all.at(-1)?.queue, limit: QUEUE_PAGE, policy }, task);
    all.push(...queues);
    if (queues.length < QUEUE_PAGE) return all.filter(({ queue }) => isReadable(queue));
  }
}

// Dead letters in a dead-letter queue count as pending there.
const waitingCounts = ({ counts: { pending, processing, parked }, moved_letters }: ListedQueue) => ({
  parked,
  pending: pending - moved_letters,
  processing,
});
const finishedCounts = ({ counts: { succeeded, not_returned = 0, discarded } }: ListedQueue) => ({
  succeeded: succeeded + not_returned,
  discarded,
});

/** Searches each queue in the states in which it has messages, until there are more than `rows` matches. */
async function findIn(
  queues: ListedQueue[],
  countsOf: (queue: ListedQueue) => Record<string, number>,
  q: string,
  rows: number,
  task: Task,
) {
  const places = queues.flatMap((queue) =>
    Object.entries(countsOf(queue)).flatMap(([status, n]) => (n > 0 ? [{ queue: queue.queue, status, q }] : [])),
  );
  const found: Message[] = [];
  let unjudged = 0;
  async function search(place: (typeof places)[number]) {
    const messages: Message[] = [];
    for (let after: number | null = 0; after != null && messages.length <= rows;) {
      const page = await findMessages({ ...place, after }, rows, task);
      messages.push(...page.messages.filter((message) => !isDead(message)));
      unjudged += page.unjudged;
      after = page.next as number | null;
    }
    return messages;
  }
  for (let i = 0; i < places.length && found.length <= rows; i += PARALLEL_SEARCHES) {
    if (i >= QUIET_SEARCHES) task.progress(`Searching ${places[i].queue}.`);
    found.push(...(await Promise.all(places.slice(i, i + PARALLEL_SEARCHES).map(search))).flat());
  }
  return { messages: found.slice(0, rows), unjudged, hasMore: found.length > rows };
}

async function load({ query: { q = '', more } }: Route, task: LoadTask<Data>): Promise<Data> {
  const rows = more ? ROWS_MAX : ROWS;
  if (!q.trim()) return { q: '', rows };
  const [byId, named] = await Promise.all([
    isId(q) ? optional(getMessages('/messages/{id}', { id: q })) : null,
    withFilterError(get('/queues', { sort: 'name', name: q, limit: ROWS, policy: 'no' })),
  ]);
  let data: Data = { q, rows, byId, queues: named.result?.queues };
  const publish = (part: Partial<Data>) => task.partial((data = { ...data, ...part }));
  publish({});
  // The message whose ID is an order number is not that order, so it is kept out of the matches.
  const filter = toFilter(q, { withIds: false });
  const liveFilter = toFilter(q, { withIds: false, isDead: false });
  const { result: dead, error } = await withFilterError(findLetters({ q: filter }, rows, task));
  if (!dead) return { ...data, error };
  publish({ dead: { messages: dead.letters, unjudged: dead.unjudged, hasMore: dead.next != null } });
  const isReadable = readableBy(await get('/session'));
  const queues = await listQueues(isReadable, task);
  // A filter on fields that only dead letters have is rejected here, which omits the other sections.
  publish({ waiting: (await withFilterError(findIn(queues, waitingCounts, liveFilter, rows, task))).result });
  if (data.waiting)
    publish({
      finished: (await withFilterError(findIn(await listQueues(isReadable, task), finishedCounts, liveFilter, rows, task))).result,
    });
  const hasMatch = [data.dead, data.waiting, data.finished].some((section) => section?.messages.length);
  const masked = hasMatch ? [] : (await listQueues(isReadable, task, 'yes')).filter(({ policy }) => policy?.mask?.length);
  return { ...data, masked, searched: queues.length };
}

const MessageTable = ({ label, messages, filter, empty }: { label: string; messages: Message[]; filter?: string; empty?: string }) => (
  <Table
    label={label}
    rows={messages}
    rowKey={(m) => `${m.id} ${m.status}`}
    empty={empty ?? 'No messages found.'}
    columns={[
      { title: 'ID', cell: (m) => <a href={href('letter', m.id, { q: filter })}>{m.id}</a> },
      { title: 'Queue', cell: (m) => <QueueLink name={homeQueue(m)} /> },
      { title: 'State', cell: (m) => <MessageBadge message={m} /> },
      filter != null && {
        title: 'Error',
        className: 'clip wide',
        cell: (m) => (
          <>
            <b>{m.error_class}</b> {m.last_error}
          </>
        ),
      },
      { title: 'Payload', className: 'clip wide', cell: (m) => <PayloadPreview message={m} /> },
      { title: 'Since', cell: (m) => <Time at={isDead(m) ? m.died_at : m.updated_at} /> },
    ]}
  />
);

function Section({ label, matches, rows }: { label: string; matches?: Matches; rows: number }) {
  const more = matches?.hasMore && (
    <small>
      First {rows} matches. {rows < ROWS_MAX ? <a href={withQuery({ more: 'yes' })}>Show more</a> : 'Narrow the search to see the others.'}
    </small>
  );
  return (
    matches && (
      <Card title={label} aside={more}>
        <MessageTable label={label} messages={matches.messages} />
      </Card>
    )
  );
}

function Coverage({ q, dead, waiting, finished, searched, masked = [] }: Data) {
  if (searched === undefined) return null;
  const sections = [dead, waiting, finished].filter((section) => section != null);
  const isEmpty = sections.every(({ messages }) => messages.length === 0);
  return (
    <>
      {!finished && <Notice>The filter has a field that only dead letters have, so only they were searched.</Notice>}
      {finished && isEmpty && (
        <Notice>
          No message matches <code>{toFilter(q, { withIds: false })}</code>. Searched dead, waiting, in-progress, succeeded and discarded
          messages in {count(searched, 'queue')}. {masked.length > 0 ? 'Succeeded' : 'It may still have succeeded: succeeded'} messages are
          kept only for their queue's retention, and can lose their payload when the disk is full.
        </Notice>
      )}
      {masked.length > 0 && (
        <Notice>
          A search finds no masked value.
          {masked.slice(0, NAMED_MASKS_MAX).map(({ queue, policy }) => ` The mask of ${queue} hides ${policy?.mask?.join(', ')}.`)}
          {masked.length > NAMED_MASKS_MAX && ` ${count(masked.length, 'queue')} have a mask in all.`}
        </Notice>
      )}
      {isEmpty && <ClassHint />}
      <UnjudgedNotice total={sum(sections.map(({ unjudged }) => unjudged))} />
    </>
  );
}

function View(data: Data) {
  const { q, rows, byId, queues = [], dead, waiting, finished, error } = data;
  const filter = toFilter(q, { withIds: false });
  return (
    <>
      <PageHeader title={q ? `Results for ${q}` : 'Search'}>
        Enter a message ID, any text, or a <a href={href('help')}>filter</a>.
      </PageHeader>
      {error && (
        <Notice tone="bad">
          {error} <a href={href('search', '', { q: term('text', q) })}>Search for this text instead</a>
        </Notice>
      )}
      <Coverage {...data} />
      {byId && (
        <Card title="Message with this ID">
          <MessageTable label="Message with this ID" messages={[byId]} />
        </Card>
      )}
      {queues.length > 0 && (
        <Card title="Queues">
          <QueueTable queues={queues} />
        </Card>
      )}
      {dead && (
        <Card title="Dead letters" aside={dead.messages.length > 0 && <a href={href('letters', '', { q: filter })}>View all matches</a>}>
          <MessageTable label="Dead letters" messages={dead.messages} filter={filter} empty="No dead letters found." />
        </Card>
      )}
      <Section label="Waiting and in progress" matches={waiting} rows={rows} />
      <Section label="Succeeded and discarded" matches={finished} rows={rows} />
    </>
  );
}

export const Search = defineScreen(load, View);
