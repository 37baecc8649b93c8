// Edits a queue's policy. The form and the JSON editor change one draft, and only its difference from the original is sent.
import { useState } from 'react';
import { request } from '../api/client';
import type { Queue, Schema } from '../api/types';
import { Notice } from '../components/basics';
import { Diff } from '../components/code';
import { Dialog, statusText } from '../components/dialog';
import { AuditFields, Choice, Input, Select, TextArea, splitList, type Values } from '../components/forms';
import { count, duration } from '../lib/format';
import { isObject, mergePatch, objectError, type JsonObject } from '../lib/json';
import { useResource } from '../state/resource';
import { useQuery } from '../state/route';

interface Setting {
  path: keyof Schema['Policy'] | `${keyof Schema['Policy']}.${string}`;
  label: string;
  /** Defaults to a number. An array lists the options; a `switch` turns a whole object on or off. */
  type?: 'text' | 'list' | 'boolean' | 'switch' | string[];
  /** The meaning of an empty field. */
  unset?: string;
  /** Clearing this field removes the object that contains it. */
  isEssential?: boolean;
}

const SECTIONS: Record<string, Setting[]> = {
  Retries: [
    { path: 'max_retries', label: 'Attempt limit' },
    { path: 'max_deliveries', label: 'Delivery limit', unset: 'Unlimited' },
    { path: 'lease_seconds', label: 'Lease' },
    { path: 'max_attempt_seconds', label: 'Attempt time limit', unset: 'Unlimited' },
    { path: 'backoff.kind', label: 'Backoff', type: ['exponential', 'fixed', 'list'] },
    { path: 'backoff.base_seconds', label: 'Base delay' },
    { path: 'backoff.cap_seconds', label: 'Max delay' },
    { path: 'backoff.jitter', label: 'Jitter', type: ['none', 'full', 'equal'] },
    { path: 'outage_share', label: 'Outage share (0 to 1)' },
    { path: 'outage_seconds', label: 'Max outage', unset: '1 hour' },
    { path: 'protect', label: 'Protect', type: 'boolean' },
    { path: 'breaker', label: 'Circuit breaker', type: 'switch' },
    { path: 'retry_rejected', label: 'Retry rejected messages', type: 'boolean' },
  ],
  'Dead letters': [
    { path: 'retention.dead_seconds', label: 'Retention', unset: 'Indefinite' },
    { path: 'redrive_limit', label: 'Redrive limit' },
    { path: 'keep_sent_seconds', label: 'Keep after sending to a broker', unset: '7 days' },
    { path: 'dead_target.queue', label: 'Dead-letter queue', type: 'text', unset: 'None', isEssential: true },
    { path: 'group_by', label: 'Group causes by', type: 'text', unset: 'Error' },
    { path: 'owner', label: 'Owner', type: 'text', unset: 'None' },
    { path: 'mask', label: 'Masked fields', type: 'list', unset: 'None' },
  ],
  Delivery: [
    { path: 'order', label: 'Ordering by key', type: ['none', 'block', 'park', 'batch'] },
    { path: 'delay_seconds', label: 'Initial delay' },
    { path: 'ttl_seconds', label: 'Time to live', unset: 'Unlimited' },
    { path: 'max_processing', label: 'Concurrency limit', unset: 'Unlimited' },
    { path: 'max_rate', label: 'Deliveries per second', unset: 'Unlimited' },
    { path: 'push.url', label: 'Push to URL', type: 'text', unset: 'Workers poll', isEssential: true },
    { path: 'fair', label: 'Fair scheduling', type: 'boolean' },
  ],
  Capacity: [
    { path: 'max_messages', label: 'Max messages', unset: 'Unlimited' },
    { path: 'max_bytes', label: 'Max bytes', unset: 'Unlimited' },
    { path: 'overflow', label: 'When full', type: ['reject', 'dead'] },
  ],
};

const format = (policy: unknown) => JSON.stringify(policy, null, 2);
const belongsTo = (path: string, name?: string) => `${path}.`.startsWith(`${name}.`);

function SettingField({
  setting,
  draft,
  original,
  onChange,
}: {
  setting: Setting;
  draft: JsonObject;
  original: JsonObject;
  onChange(draft: JsonObject): void;
}) {
  const { path, label, type, unset = 'Default', isEssential } = setting;
  const [outer, inner] = path.split('.');
  const parent = draft[outer];
  const value = inner ? (isObject(parent) ? parent[inner] : null) : parent;
  const shared = { name: path, label, 'data-focus': belongsTo(path, useQuery().id) };

  function set(next: unknown) {
    const isWhole = !inner || (isEssential && next == null);
    onChange({ ...draft, [outer]: isWhole ? next : { ...((parent ?? original[outer]) as object), [inner]: next } });
  }
  if (Array.isArray(type))
    return <Select {...shared} options={type} defaultValue={String(value)} onChange={({ target }) => set(target.value)} />;
  if (type === 'boolean') return <Choice {...shared} defaultChecked={Boolean(value)} onChange={({ target }) => set(target.checked)} />;
  if (type === 'switch')
    return (
      <Choice {...shared} defaultChecked={Boolean(value)} onChange={({ target }) => set(target.checked ? (original[outer] ?? {}) : null)} />
    );

  const parse = type === 'text' ? String : type === 'list' ? splitList : Number;
  const isDuration = path.endsWith('_seconds');
  return (
    <Input
      {...shared}
      label={isDuration ? `${label} (seconds)` : label}
      type={type ? 'text' : 'number'}
      step="any"
      placeholder={unset}
      defaultValue={String(value ?? '')}
      help={isDuration && Number(value) >= 60 && duration(Number(value))}
      onInput={({ currentTarget: input }) => set(input.value ? parse(input.value) : null)}
    />
  );
}

const REMOVED: Record<string, string> = { dead: 'dead letter', succeeded: 'succeeded message', sent: 'sent letter' };

function RemovalNotice({ queue, kind, at_once, within_day, lower_bound, restorable }: Schema['PolicyRemoval']) {
  const noun = REMOVED[kind] ?? 'pending message';
  const amounts = [at_once > 0 && `${count(at_once, noun)} at once`, within_day > 0 && `${count(within_day, noun)} within a day`];
  return (
    <Notice tone="warn">
      This change removes {lower_bound && 'at least '}
      {amounts.filter(Boolean).join(' and ')}
      {kind === 'idle' && ' if the queue stays unused'}.{' '}
      {restorable ? (
        <>
          To undo that within 24 hours, correct the setting and run <code>nixie undiscard {queue} --policy</code>.
        </>
      ) : (
        'This cannot be undone.'
      )}
    </Notice>
  );
}

export function SettingsDialog({ queue }: { queue: Queue }) {
  const focus = useQuery().id;
  const [opened] = useState(queue);
  const original = opened.policy as JsonObject;
  // `revision` counts edits of the JSON text, each of which resets the form's fields.
  const [{ draft, text, revision }, setState] = useState({ draft: original, text: format(original), revision: 0 });
  const body = mergePatch(original, draft);
  const isChanged = Object.keys(body).length > 0;
  const preview = useResource(format(body), async () =>
    isChanged
      ? ((await request(
          'patch',
          '/queues/{queue}',
          { queue: queue.queue, dry_run: true, removals: true },
          { body },
        )) as Schema['PolicyStand'])
      : null,
  );
  const discards = preview.data?.discards ?? 0;
  const removals = preview.data?.removals ?? [];
  const focusesJson =
    focus != null &&
    !Object.values(SECTIONS)
      .flat()
      .some(({ path }) => belongsTo(path, focus));

  const editText = (text: string) => setState({ text, draft: objectError(text) ? draft : JSON.parse(text), revision: revision + 1 });
  const submit = ({ reason, overwrite }: Values) =>
    request('patch', '/queues/{queue}', { queue: queue.queue, reason }, { body, etag: (overwrite ? queue : opened).etag });

  return (
    <Dialog
      title={`Settings of ${queue.queue}`}
      wide
      confirm={discards ? `Save and delete ${count(discards, 'dead letter')}` : 'Save'}
      danger={removals.length > 0}
      disabled={objectError(text) ?? (isChanged ? !preview.data && statusText(preview) : 'No changes yet.')}
      submit={submit}
    >
      {Object.entries(SECTIONS).map(([title, settings]) => (
        <fieldset key={title + revision} className="fields settings">
          <legend>{title}</legend>
          {settings.map((setting) => (
            <SettingField
              key={setting.path}
              setting={setting}
              draft={draft}
              original={original}
              onChange={(draft) => setState({ draft, text: format(draft), revision })}
            />
          ))}
        </fieldset>
      ))}
      <details open={focusesJson}>
        <summary>All settings as JSON, including rules and alerts</summary>
        <TextArea
          name="policy"
          label="Policy"
          rows={18}
          value={text}
          data-focus={focusesJson}
          onInput={(event) => editText(event.currentTarget.value)}
        />
      </details>
      <Diff before={format(original)} after={format(draft)} />
      {removals.map((removal) => (
        <RemovalNotice key={removal.kind} {...removal} />
      ))}
      {queue.etag !== opened.etag && (
        <>
          <Notice tone="warn">Someone else made these changes after you opened this dialog:</Notice>
          <Diff before={format(original)} after={format(queue.policy)} />
          <Choice key={queue.etag} name="overwrite" label="Apply my changes on top" required />
        </>
      )}
      <AuditFields />
    </Dialog>
  );
}
