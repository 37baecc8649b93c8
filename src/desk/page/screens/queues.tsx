import { get } from '../api/client';
import { Card, PageHeader } from '../components/basics';
import { Actions, type Action } from '../components/dialog';
import { FilterBox } from '../components/forms';
import { QueueTable } from '../components/queues';
import { defineScreen, type Loaded } from '../components/screen';
import { Pager } from '../components/table';
import { isFolded, useWithoutTemporary } from '../components/temporary';
import { CreateQueueDialog } from '../dialogs/queue';
import { count } from '../lib/format';
import { withQuery, type Route } from '../state/route';

const PAGE = 50;
/** Only the order by name has further pages. */
const RANKED_MAX = 200;

export const CREATE_QUEUE: Action = { name: 'create', label: 'Create queue', role: 'admin', primary: true, dialog: <CreateQueueDialog /> };

async function load({ query: { sort = 'harm', name, after } }: Route) {
  const limit = sort === 'name' ? PAGE : RANKED_MAX;
  const { queues, total = 0 } = await get('/queues', { sort, name, after, limit: limit + 1, policy: 'no', objectives: true });
  const hasMore = queues.length > limit;
  return { queues: queues.slice(0, limit), total, next: hasMore && sort === 'name' && queues[limit - 1].queue, hasMore };
}

function View({ queues, total, next, hasMore }: Loaded<typeof load>) {
  const [shown, temporaryLink] = useWithoutTemporary(queues, isFolded);
  return (
    <>
      <PageHeader title={count(total, 'queue')} actions={<Actions actions={[CREATE_QUEUE]} />}>
        {hasMore && !next && (
          <>
            Showing the top {RANKED_MAX}. <a href={withQuery({ sort: 'name' })}>List all by name</a>
          </>
        )}
      </PageHeader>
      <Card>
        <FilterBox parameter="name" placeholder="Queue name" />
        <QueueTable queues={shown} />
        {temporaryLink}
        <Pager next={next} />
      </Card>
    </>
  );
}

export const Queues = defineScreen(load, View);
