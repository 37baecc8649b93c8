import { get, getText, optional } from '../api/client';
import { Badge, Card, PageHeader, QueueLink, Time } from '../components/basics';
import { defineScreen, type Loaded } from '../components/screen';
import { Pager, Table } from '../components/table';
import { isTemporary, useWithoutTemporary } from '../components/temporary';
import { capitalize, number } from '../lib/format';
import { href, useQuery, type Route } from '../state/route';

const CONNECTIONS_MAX = 200;
const TONES = { working: 'good', waiting: 'info', idle: 'neutral', silent: 'warn' } as const;

/** From RabbitMQ's management API, which the OpenAPI document does not describe. */
interface Connection {
  name: string;
  user: string;
  vhost: string;
  channels: number;
  state: string;
  ssl: boolean;
  connected_at: number;
  client_properties?: { connection_name?: string; product?: string };
}

async function load({ query: { queue, after } }: Route) {
  const [page, text] = await Promise.all([get('/workers', { queue, after }), queue ? null : optional(getText('/api/connections'))]);
  return { ...page, connections: text ? (JSON.parse(text) as Connection[]) : null };
}

function View({ workers, next, connections }: Loaded<typeof load>) {
  const { queue } = useQuery();
  const [shown, temporaryLink] = useWithoutTemporary(workers, (worker) => isTemporary(worker.queue));
  return (
    <>
      <PageHeader title="Workers">
        Consumers of {queue ?? 'all queues'} seen in the last hour. {queue && <a href={href('workers')}>Show all</a>}
      </PageHeader>
      <Card>
        <Table
          label="Workers"
          rows={shown}
          rowKey={(w) => w.id}
          empty={next ? 'No workers on this page.' : 'No workers.'}
          columns={[
            {
              title: 'Worker',
              className: 'grow',
              cell: (w) => (
                <>
                  {w.worker ?? 'Unnamed'} {w.worker_version}
                  <small className="block">{[w.protocol.toUpperCase(), w.address, w.client].filter(Boolean).join(', ')}</small>
                </>
              ),
            },
            { title: 'Queue', cell: (w) => <QueueLink name={w.queue} /> },
            { title: 'State', cell: (w) => <Badge tone={TONES[w.state]}>{capitalize(w.state)}</Badge> },
            { title: 'In progress', className: 'number wide', cell: (w) => number(w.in_hand) },
            { title: 'Succeeded', className: 'number wide', cell: (w) => number(w.succeeded) },
            { title: 'Failed', className: 'number wide', cell: (w) => number(w.failed) },
            { title: 'Timed out', className: 'number wide', cell: (w) => number(w.expired) },
            { title: 'Last seen', className: 'wide', cell: (w) => <Time at={w.heard_at} /> },
          ]}
        />
        {temporaryLink}
        <Pager next={next} />
      </Card>
      {connections && (
        <Card
          title="AMQP connections"
          aside={
            connections.length > CONNECTIONS_MAX && (
              <small>
                First {CONNECTIONS_MAX} of {number(connections.length)}
              </small>
            )
          }
        >
          <Table
            label="Connections"
            rows={connections.slice(0, CONNECTIONS_MAX)}
            rowKey={(c) => c.name}
            empty="No connections."
            columns={[
              {
                title: 'Connection',
                className: 'grow',
                cell: (c) => (
                  <>
                    {c.client_properties?.connection_name ?? c.client_properties?.product}
                    <small className="block">
                      {c.name}
                      {c.ssl && ', TLS'}
                    </small>
                  </>
                ),
              },
              { title: 'User', cell: (c) => c.user },
              { title: 'Virtual host', className: 'wide', cell: (c) => c.vhost },
              { title: 'State', cell: (c) => <Badge tone={c.state === 'running' ? 'good' : 'warn'}>{capitalize(c.state)}</Badge> },
              { title: 'Channels', className: 'number wide', cell: (c) => c.channels },
              { title: 'Connected', className: 'wide', cell: (c) => <Time at={c.connected_at} /> },
            ]}
          />
        </Card>
      )}
    </>
  );
}

export const Workers = defineScreen(load, View);
