// The dead letters that match a filter.
import { get } from '../api/client';
import { exportLetters, findLetters } from '../api/scans';
import { Card, PageHeader } from '../components/basics';
import { ClassHint } from '../components/class_hint';
import { Actions, Download } from '../components/dialog';
import { FilterBox, withFilterError } from '../components/forms';
import { LetterTable, SEVERAL_QUEUES, UnjudgedNotice, usableQueues, useBulkActions, useSelection } from '../components/letters';
import { defineScreen, type Loaded } from '../components/screen';
import { Pager } from '../components/table';
import { term, toFilter } from '../lib/filter';
import { count } from '../lib/format';
import type { LoadTask } from '../state/resource';
import type { Route } from '../state/route';

const PAGE = 50;

interface Data {
  filter: string;
  page?: Loaded<typeof findLetters>;
  error?: string;
  /** Undefined while the matches are being counted. */
  total?: number;
  /** Set if one queue has all matches. */
  queue?: string;
}

async function load({ query: { q, after } }: Route, task: LoadTask<Data>): Promise<Data> {
  const filter = toFilter(q);
  const { result: page, error } = await withFilterError(findLetters({ q: filter, cursor: after }, PAGE, task));
  if (!page) return { filter, error };
  const candidates = await usableQueues(page.letters);
  if (!after && !page.next) return { filter, page, queue: candidates.at(0), total: page.letters.length };

  task.partial({ filter, page });
  const { total } = await get('/dead', { q: filter, total: 'yes', limit: 1, payload: 'no' }, task);
  for (const queue of candidates) {
    const elsewhere = await findLetters({ q: `${filter && `(${filter}) `}-${term('queue', queue)}` }, 1, task);
    if (elsewhere.letters.length === 0) return { filter, page, total, queue };
  }
  return { filter, page, total };
}

function View({ filter, page, error, total, queue }: Data) {
  const selection = useSelection();
  const bulkActions = useBulkActions(selection, { queue, filter, total: total ?? 0 });
  const download = queue && <Download fileName="letters.ndjson" load={(task) => exportLetters(queue, filter, task)} />;
  return (
    <>
      <PageHeader
        title={total == null ? 'Dead letters' : count(total, filter ? 'matching dead letter' : 'dead letter')}
        actions={
          Boolean(total) && (
            <Actions
              actions={[
                ...bulkActions,
                { name: 'export', label: 'Export', role: 'read', disabled: !queue && SEVERAL_QUEUES, dialog: download },
              ]}
            />
          )
        }
      />
      <Card>
        <FilterBox placeholder="Text, or error:Timeout* age:<2h payload.currency:EUR" error={error} />
        <UnjudgedNotice total={page?.unjudged} />
        {total === 0 && <ClassHint />}
        {page && <LetterTable letters={page.letters} filter={filter} selection={selection} />}
        <Pager next={page?.next} />
      </Card>
    </>
  );
}

export const Letters = defineScreen(load, View);
