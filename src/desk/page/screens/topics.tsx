// Topics, which AMQP clients know as exchanges, and their bindings.
import { get } from '../api/client';
import { Badge, Card, PageHeader, QueueLink } from '../components/basics';
import { RoutingRules } from '../components/policy';
import { defineScreen } from '../components/screen';
import { Pager, Table } from '../components/table';
import { count, number, plain } from '../lib/format';
import { href, type Route } from '../state/route';

const BUILT_IN = /^(\/\/[^/]+\/)?amq\./;

export const Topics = defineScreen(
  ({ query: { after } }: Route) => get('/topics', { after }),
  ({ topics, next }) => (
    <>
      <PageHeader title="Topics">
        A topic, or AMQP exchange, copies each message to the queues that are bound to it. Unused built-in exchanges are hidden.
      </PageHeader>
      <Card>
        <Table
          label="Topics"
          rows={topics.filter(({ topic, bindings }) => bindings > 0 || !BUILT_IN.test(topic))}
          rowKey={(t) => t.topic}
          empty="No topics."
          columns={[
            { title: 'Topic', className: 'grow', cell: (t) => <a href={href('topic', t.topic)}>{t.topic}</a> },
            { title: 'Type', cell: (t) => [t.type, t.delayed && 'delayed', t.internal && 'internal'].filter(Boolean).join(', ') },
            { title: 'Bindings', className: 'number', cell: (t) => number(t.bindings) },
          ]}
        />
        <Pager next={next} />
      </Card>
    </>
  ),
);

async function loadTopic({ id: key, query: { after } }: Route) {
  const [topic, page] = await Promise.all([get('/topics/{key}', { key }), get('/topics/{key}/subscriptions', { key, after })]);
  return { ...topic, ...page };
}

export const Topic = defineScreen(loadTopic, ({ topic, type, bindings, subscriptions, next }) => (
  <>
    <PageHeader title={topic} badge={<Badge>{type}</Badge>} crumbs={<a href={href('topics')}>Topics</a>} />
    <Card title={count(bindings, 'binding')}>
      <Table
        label="Bindings"
        rows={subscriptions}
        rowKey={(_, index) => index}
        empty="No queue is bound to this topic."
        columns={[
          {
            title: 'Destination',
            className: 'grow',
            cell: (b) => (b.queue ? <QueueLink name={b.queue} /> : <a href={href('topic', b.to_topic)}>{b.to_topic} (topic)</a>),
          },
          {
            title: type === 'headers' ? 'Headers' : 'Routing key',
            className: 'grow',
            cell: (b) =>
              type === 'fanout' ? 'Any' : <code>{type === 'headers' ? plain(b.headers) : (b.routing_key ?? b.routing_key_base64)}</code>,
          },
          subscriptions.some((b) => b.filter) && { title: 'Filter', className: 'grow', cell: (b) => b.filter && <code>{b.filter}</code> },
          subscriptions.some((b) => b.rules) && {
            title: 'Rules',
            className: 'grow',
            cell: (b) => b.rules && <RoutingRules rules={b.rules} />,
          },
        ]}
      />
      <Pager next={next} />
    </Card>
  </>
));
