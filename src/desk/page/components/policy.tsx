// Shows a queue's effective settings, as the server reports them.
import { get, optional } from '../api/client';
import type { EffectiveSetting, Schema } from '../api/types';
import { bytes, count, duration, number, percent, plain, sum } from '../lib/format';
import { href } from '../state/route';
import { Card, Fact, Facts } from './basics';
import type { Loaded } from './screen';

type Settings = Schema['Policy'] & {
  max_attempts: number | null;
  dead_topic?: string | null;
  dead_routing_key?: string | null;
  max_ready_messages?: number | null;
  max_ready_bytes?: number | null;
  ready_overflow: string;
};

const BINDINGS_MAX = 10;
const WAITS_MAX = 5;
const ORIGINS = {
  default: 'built-in',
  queue: 'queue policy',
  sqs: 'SQS attribute',
  pubsub: 'Pub/Sub',
  amqp: 'AMQP argument',
  pattern: 'pattern policy',
  server: 'server setting',
};
const ORDERS = {
  none: 'None',
  block: 'One message per key at a time',
  park: 'One message per key; a dead letter parks its key',
  batch: 'One batch per key at a time',
};

const OVERFLOWS: Record<string, string> = {
  drop_oldest: 'the oldest are dropped or dead-lettered',
  reject: 'new ones are rejected',
  reject_and_dead_letter: 'new ones are rejected and dead-lettered',
  dead: 'new ones become dead letters',
};

function describeLimit(messages: number | null | undefined, size: number | null | undefined, overflow = 'reject') {
  const limits = [messages != null && count(messages, 'message'), size != null && bytes(size)].filter(Boolean);
  return limits.length > 0 && `${limits.join(' or ')}; then ${OVERFLOWS[overflow]}`;
}

/** Resolves a name that is relative to the queue's virtual host. */
const inVhostOf = (queue: string, name: string) => (/^\/\/.[^/]*\//.exec(queue)?.[0] ?? '') + name;

/** `allSettings` also has the settings that are off, or have no effect now. */
export async function loadPolicy(queue: string) {
  const effective = await get('/queues/{queue}/effective', { queue });
  const undeclared = effective.undeclared ?? [];
  const allSettings = [...effective.settings.filter(({ name }) => !undeclared.some((other) => other.name === name)), ...undeclared];
  const settings = Object.fromEntries(effective.settings.map(({ name, value }) => [name, value])) as Settings;
  if (!settings.dead_letter_topic) settings.dead_topic &&= inVhostOf(queue, settings.dead_topic);
  const bindings = settings.dead_topic
    ? await optional(get('/topics/{key}/subscriptions', { key: settings.dead_topic, limit: BINDINGS_MAX }))
    : null;
  return { effective, settings, allSettings, bindings };
}

/** For example, "server setting default.protect". */
export function describeOrigin({ name, origin, source }: EffectiveSetting) {
  // For a value that no attribute sets, the server names the operation that created the queue.
  if (origin === 'sqs' && source === 'CreateQueue') return 'SQS default';
  if (origin === 'pubsub' && source === 'CreateSubscription') return 'Pub/Sub default';
  return source && source !== name ? `${ORIGINS[origin]} ${source}` : ORIGINS[origin];
}

export const SettingList = ({ settings }: { settings: EffectiveSetting[] }) => (
  <>
    {settings.map((setting, index) => (
      <p key={index}>
        <code>
          {setting.name} = {plain(setting.value)}
        </code>{' '}
        <small>{describeOrigin(setting)}</small>
      </p>
    ))}
  </>
);

function describeWaits(waits: number[]) {
  const immediate = waits.findIndex((wait) => wait > 0);
  const start = immediate > 1 ? immediate : 0;
  const shown = waits.slice(start, start + WAITS_MAX).map((wait) => duration(wait));
  const list = `${shown.join(', ')}${waits.length > start + WAITS_MAX ? ', …' : ''} (${duration(sum(waits))} in total)`;
  return start > 0 ? `None for the first ${start}, then ${list}` : list;
}

type Props = Loaded<typeof loadPolicy>;

function describeFilter({ sql, correlation }: Schema['RoutingRule']) {
  if (!correlation) return sql ?? 'TRUE';
  const { properties = {}, ...fields } = correlation;
  const pairs = [...Object.entries(fields), ...Object.entries(properties)];
  return pairs.map(([name, value]) => `${name} = ${JSON.stringify(value)}`).join(' AND ') || 'TRUE';
}

export function RoutingRules({ rules }: { rules: Schema['RoutingRule'][] }) {
  if (rules.length === 0) return <>No rules, so it receives nothing</>;
  return (
    <>
      {rules.map((rule) => (
        <div key={rule.name}>
          {rule.name}: <code>{describeFilter(rule)}</code>
          {rule.action && (
            <>
              , then <code>{rule.action}</code>
            </>
          )}
        </div>
      ))}
    </>
  );
}

function ServiceBusFacts({ of: bus }: { of: Schema['ServiceBusQueue'] }) {
  const window = bus.duplicate_window_seconds;
  return (
    <>
      <Fact label="Status">{bus.status !== 'Active' && bus.status}</Fact>
      <Fact label="Max delivery count">{number(bus.max_delivery_count)}</Fact>
      <Fact label="Sessions">{bus.requires_session ? 'Required; each has one receiver at a time' : 'Off'}</Fact>
      <Fact label="Duplicate detection">{window ? `By message ID, for ${duration(window)}` : 'Off'}</Fact>
    </>
  );
}

type ServerReceiver = NonNullable<Schema['Queue']['server_receivers']>[number];

const describeReceiver = ({ setting, kinds }: ServerReceiver) => `The server's ${setting} (${kinds.join(', ')})`;

export function PolicyCard(props: Props & { receivers: ServerReceiver[]; isProtected: boolean }) {
  const { effective, settings, allSettings, receivers, isProtected } = props;
  const { breaker, retention, ttl_seconds, outage_share, outage_seconds } = settings;
  const { servicebus: bus, rules, pubsub_subscription } = effective;
  const waits = effective.retry_waits_seconds ?? [];
  const attempts = settings.max_attempts === null ? 'No limit' : `Up to ${count(settings.max_attempts, 'attempt')}`;
  const timeLimit = effective.settings.find(({ name }) => name === 'max_attempt_seconds')?.value;
  return (
    <Card title="Settings in effect">
      <Facts>
        <Fact label="Pub/Sub name">{pubsub_subscription && <code>{pubsub_subscription}</code>}</Fact>
        <Fact label="Topic">{effective.topic && <a href={href('topic', effective.topic)}>{effective.topic}</a>}</Fact>
        <Fact label="Filter">{effective.filter && <code>{effective.filter}</code>}</Fact>
        <Fact label="Subscription rules">{rules && <RoutingRules rules={rules} />}</Fact>
        <Fact label="Forwarded to">{settings.forward_to}</Fact>
        <Fact label="Pushed to">{settings.push && <code>{settings.push.url}</code>}</Fact>
        {bus ? <ServiceBusFacts of={bus} /> : <Fact label="Attempts">{attempts}</Fact>}
        <Fact label="Retry delays">{sum(waits) > 0 && describeWaits(waits)}</Fact>
        <Fact label="Rules">
          {settings.rules?.map((rule, index) => (
            <div key={index}>
              <code>{rule.error ?? rule.error_regex ?? rule.message ?? rule.message_regex ?? '*'}</code>: {rule.action}
            </div>
          ))}
        </Fact>
        <Fact label={bus ? 'Lock duration' : pubsub_subscription ? 'Ack deadline' : 'Lease'}>{duration(settings.lease_seconds!)}</Fact>
        <Fact label="Attempt time limit">{typeof timeLimit === 'number' && duration(timeLimit)}</Fact>
        <Fact label="Time to live">
          {ttl_seconds != null && duration(ttl_seconds) + (bus ? `, then ${bus.dead_letter_expired ? 'dead-lettered' : 'discarded'}` : '')}
        </Fact>
        <Fact label="Length limit">{describeLimit(settings.max_ready_messages, settings.max_ready_bytes, settings.ready_overflow)}</Fact>
        <Fact label="Capacity">{describeLimit(settings.max_messages, settings.max_bytes, settings.overflow)}</Fact>
        <Fact label="Dead letters">
          Kept {retention?.dead_seconds ? `for ${duration(retention.dead_seconds)}` : 'indefinitely'}; up to{' '}
          {count(settings.redrive_limit!, 'redrive')}
        </Fact>
        <Fact label="Sent to a broker">{settings.keep_sent_seconds != null && `Kept for ${duration(settings.keep_sent_seconds)}`}</Fact>
        <Fact label="Ordering">
          {bus?.requires_session ? 'In order within each session' : ORDERS[settings.order!]}
          {settings.rewind && settings.order === 'batch' && '; a failure redelivers the rest of the batch'}
        </Fact>
        <Fact label="Protect">{isProtected ? 'On' : 'Off'}</Fact>
        <Fact label="Retries suspended">
          {(isProtected || breaker) &&
            outage_share &&
            outage_seconds &&
            `While ${percent(outage_share)} of new messages fail, for up to ${duration(outage_seconds)}`}
        </Fact>
        <Fact label="Circuit breaker">
          {breaker ? `Opens for ${duration(breaker.open_seconds!)} when ${percent(breaker.share!)} fail` : 'Off'}
        </Fact>
        <Fact label="Masked">{settings.mask?.join(', ')}</Fact>
        <Fact label="Owner">{settings.owner}</Fact>
        <Fact label="Alerts">
          {[settings.alerts?.map(({ kind }) => kind).join(', '), ...receivers.map(describeReceiver)].filter(Boolean).join('; ') || 'None'}
        </Fact>
      </Facts>
      <details>
        <summary>Origin of each setting</summary>
        <SettingList settings={allSettings.filter(({ origin }) => origin !== 'default')} />
        <SettingList settings={allSettings.filter(({ origin }) => origin === 'default')} />
      </details>
    </Card>
  );
}

const Box = ({ kind, name, link }: { kind: string; name: string; link?: string }) => (
  <div>
    <small>{kind}</small>
    {link ? <a href={link}>{name}</a> : <b>{name}</b>}
  </div>
);

export function DeadLetterRoute({ effective: { queue, servicebus }, settings, bindings }: Props) {
  const { dead_topic: topic, dead_routing_key: key, dead_target: target } = settings;
  return (
    <Card title="Where dead letters go">
      <ol className="flow">
        <li>
          <Box kind="Queue" name={queue} />
        </li>
        {topic != null ? (
          <li>
            <Box
              kind={`Dead-letter ${settings.dead_letter_topic ? 'topic' : 'exchange'}${key ? `, routing key ${key}` : ''}`}
              name={topic || 'Default exchange'}
              link={topic && href('topic', topic)}
            />
          </li>
        ) : target?.queue ? (
          <li>
            <Box
              kind={`Dead-letter queue${target.reasons ? ` for ${target.reasons.join(', ')}` : ''}`}
              name={target.queue}
              link={href('queue', target.queue)}
            />
          </li>
        ) : (
          <li>
            <Box kind={servicebus ? `Received from ${queue}/$DeadLetterQueue` : 'No dead-letter queue'} name={`Kept in ${queue}`} />
          </li>
        )}
        {topic === '' && key && (
          <li>
            <Box kind="Queue" name={inVhostOf(queue, key)} link={href('queue', inVhostOf(queue, key))} />
          </li>
        )}
        {bindings && (
          <li>
            {bindings.subscriptions.map(({ queue, to_topic = '', routing_key }, index) => (
              <Box
                key={index}
                kind={`${queue ? 'Queue' : 'Exchange'}${routing_key ? `, bound with ${routing_key}` : ''}`}
                name={queue ?? to_topic}
                link={queue ? href('queue', queue) : href('topic', to_topic)}
              />
            ))}
            {bindings.count === 0 && <Box kind="No bindings" name={`Kept in ${queue}`} />}
            {bindings.next && <Box kind="More bindings" name="View all" link={href('topic', topic!)} />}
          </li>
        )}
      </ol>
    </Card>
  );
}
