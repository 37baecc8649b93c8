import { useState } from 'react';
import { request } from '../api/client';
import type { Reply } from '../api/types';
import { Notice } from '../components/basics';
import { Dialog, KEEP_OPEN } from '../components/dialog';
import { AuditFields, Choice, Input, NumberInput, TextArea, splitList, type Values } from '../components/forms';
import { count, sentence } from '../lib/format';
import { objectError, stringifyWithRaw } from '../lib/json';

type Report = Reply<'/sources/{queue}', 'put'>;

function definitionOf({ url, dead, allow, live, watch, group, options, copy, max, since }: Values) {
  const list = (text: string) => (text ? splitList(text) : undefined);
  const trial = { copy: copy ? true : undefined, max: Number(max) || undefined, since_ms: Date.parse(since) || undefined };
  return stringifyWithRaw(
    { url, dead: list(dead), allow: list(allow), live: list(live), watch: list(watch), group: group || undefined, ...trial },
    { options },
  );
}

const TestResult = ({ topics = [], notes = [], removes_records }: Report) => (
  <>
    <Notice tone={topics.length ? 'good' : 'warn'}>
      Connected. Found{' '}
      {topics.map(({ name, records }) => (records == null ? name : `${name} (${count(records, 'message')})`)).join(', ') ||
        'no matching topics'}
      .
    </Notice>
    <Notice tone={removes_records ? 'warn' : 'info'}>
      Collecting {removes_records ? 'removes' : 'does not remove'} messages from the broker.
    </Notice>
    {notes.map(({ message }) => (
      <Notice key={message}>{sentence(message)}</Notice>
    ))}
  </>
);

/** A definition must pass a connection test before it can be added, because collecting may remove messages from the broker. */
export function AddSourceDialog() {
  const [values, setValues] = useState<Values>({});
  const [tested, setTested] = useState<{ body: string; report: Report }>();
  const body = definitionOf(values);
  const report = tested?.body === body ? tested.report : undefined;

  async function submit({ queue, reason }: Values) {
    const reply = await request('put', '/sources/{queue}', { queue, reason, replace: false, dry_run: !report }, { body });
    setTested({ body, report: reply });
    return report ? null : KEEP_OPEN;
  }
  return (
    <Dialog
      title="Add a source"
      confirm={report ? 'Add' : 'Test the connection'}
      disabled={values.options && objectError(values.options)}
      onInput={setValues}
      submit={submit}
    >
      <Input name="queue" label="Name" required data-focus help="Also the name of its queue." />
      <Input
        name="url"
        label="Broker URL"
        required
        placeholder="kafka://broker1:9092,broker2:9092"
        help="kafka://HOSTS, pulsar://HOST, amqp://HOST, sqs://HOST, pubsub://PROJECT or servicebus://HOST."
      />
      <div className="fields">
        <Input name="dead" label="Collect from" placeholder="orders*-dlt" help="Dead-letter topics, queues or subscriptions." />
        <Input name="allow" label="Allow redrives to" placeholder="orders*" help="Separate patterns with commas." />
      </div>
      <Choice name="copy" label="Only copy" help="Removes nothing from the broker. Not every broker allows it." />
      <div className="fields">
        <NumberInput name="max" label="Collect at most" min={1} placeholder="Unlimited" />
        <Input name="since" label="Collect since" type="datetime-local" />
      </div>
      <details>
        <summary>Live topics, credentials and other options</summary>
        <div className="fields">
          <Input name="live" label="Consume live from" />
          <Input name="group" label="Consumer group" />
          <Input name="watch" label="Watch groups" />
        </div>
        <TextArea
          name="options"
          label="Options"
          rows={3}
          help="A JSON object. Credentials are names of files in the server's secrets directory."
        />
      </details>
      {report && <TestResult {...report} />}
      <AuditFields />
    </Dialog>
  );
}
