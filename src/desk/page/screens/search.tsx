// Searches message IDs, queue names, dead letters and waiting messages in all queues.
import { get, optional, type Task } from '../api/client';
import { findLetters, findMessages } from '../api/scans';
import type { ListedQueue, Message } from '../api/types';
import { Card, Notice, PageHeader, QueueLink } from '../components/basics';
import { withFilterError } from '../components/forms';
import { LetterTable, PayloadPreview, homeQueue } from '../components/letters';
import { MessageBadge } from '../components/message';
import { QueueTable } from '../components/queues';
import { defineScreen, type Loaded } from '../components/screen';
import { Table } from '../components/table';
import { isId, term, toFilter } from '../lib/filter';
import type { LoadTask } from '../state/resource';
import { href, type Route } from '../state/route';

const ROWS = 20;
const QUEUE_PAGE = 200;
/** Up to this many requests run without a progress report. */
const QUIET_SEARCHES = 10;

interface Data {
  q: string;
  byId?: Message | null;
  queues?: ListedQueue[];
  dead?: Loaded<typeof findLetters>;
  waiting?: Message[];
  error?: string;
}

async function findWaiting(q: string, task: Task) {
  const found: Message[] = [];
  for (let after = '', searches = 0; ;) {
    const { queues } = await get('/queues', { sort: 'name', after, limit: QUEUE_PAGE, policy: 'no' }, task);
    for (const { queue, counts, moved_letters } of queues) {
      // Dead letters in a dead-letter queue count as pending there.
      const live = { pending: counts.pending - moved_letters, processing: counts.processing, parked: counts.parked };
      for (const [status] of Object.entries(live).filter(([, n]) => n > 0)) {
        if (++searches > QUIET_SEARCHES) task.progress(`Searching ${queue}.`);
        found.push(...(await findMessages({ queue, status, q }, ROWS - found.length, task)).messages);
        if (found.length === ROWS) return found;
      }
      after = queue;
    }
    if (queues.length < QUEUE_PAGE) return found;
  }
}

async function load({ query: { q = '' } }: Route, task: LoadTask<Data>): Promise<Data> {
  if (!q) return { q };
  const [byId, named] = await Promise.all([
    isId(q) ? optional(get('/messages/{id}', { id: q })) : null,
    withFilterError(get('/queues', { sort: 'name', name: q, limit: ROWS, policy: 'no' })),
  ]);
  const quick = { q, byId, queues: named.result?.queues };
  task.partial(quick);
  const { result: dead, error } = await withFilterError(findLetters({ q: toFilter(q) }, ROWS, task));
  task.partial({ ...quick, dead, error });
  // A filter on fields that only dead letters have is rejected here, which omits the section.
  const { result: waiting } = error ? {} : await withFilterError(findWaiting(toFilter(q), task));
  return { ...quick, dead, error, waiting };
}

const MessageTable = ({ label, messages }: { label: string; messages: Message[] }) => (
  <Card title={label} aside={messages.length === ROWS && <small>First {ROWS} matches</small>}>
    <Table
      label={label}
      rows={messages}
      rowKey={(m) => m.id}
      empty="No messages found."
      columns={[
        { title: 'ID', cell: (m) => <a href={href('letter', m.id)}>{m.id}</a> },
        { title: 'Queue', cell: (m) => <QueueLink name={homeQueue(m)} /> },
        { title: 'State', cell: (m) => <MessageBadge message={m} /> },
        { title: 'Payload', className: 'clip', cell: (m) => <PayloadPreview message={m} /> },
      ]}
    />
  </Card>
);

const View = ({ q, byId, queues = [], dead, waiting, error }: Data) => (
  <>
    <PageHeader title={q ? `Results for ${q}` : 'Search'}>
      Enter a message ID, any text, or a <a href={href('help')}>filter</a>.
    </PageHeader>
    {error && (
      <Notice tone="bad">
        {error} <a href={href('search', '', { q: term('text', q) })}>Search for this text instead</a>
      </Notice>
    )}
    {byId && <MessageTable label="Message with this ID" messages={[byId]} />}
    {queues.length > 0 && (
      <Card title="Queues">
        <QueueTable queues={queues} />
      </Card>
    )}
    {dead && (
      <Card title="Dead letters" aside={dead.letters.length > 0 && <a href={href('letters', '', { q })}>View all matches</a>}>
        <LetterTable letters={dead.letters} filter={toFilter(q)} />
      </Card>
    )}
    {waiting && <MessageTable label="Waiting and in progress" messages={waiting} />}
  </>
);

export const Search = defineScreen(load, View);
