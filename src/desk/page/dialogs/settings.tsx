// Edits a queue's own settings. The form and the JSON editor change one draft, and only its difference from the original is sent.
import { useState } from 'react';
import { request } from '../api/client';
import type { EffectiveSetting, Queue, Schema } from '../api/types';
import { Notice } from '../components/basics';
import { Diff } from '../components/code';
import { Dialog, statusText } from '../components/dialog';
import {
  AuditFields,
  Choice,
  Input,
  NumberInput,
  SHARE,
  Select,
  TextArea,
  splitList,
  type NumberFormat,
  type Values,
} from '../components/forms';
import { SettingList, describeOrigin } from '../components/policy';
import { capitalize, count, duration } from '../lib/format';
import { mergePatch, objectError, type JsonObject } from '../lib/json';
import { effectiveAt, ownSettings, valueAt, withValue } from '../lib/settings';
import { useResource } from '../state/resource';
import { useQuery } from '../state/route';

interface Setting {
  path: keyof Schema['Policy'] | `${keyof Schema['Policy']}.${string}`;
  label: string;
  /** Defaults to a number. An array lists the options; a `switch` turns a whole object on. */
  type?: 'text' | 'list' | 'boolean' | 'switch' | string[];
  /** Defaults to a whole number. The server checks the setting's range in the dry run. */
  number?: NumberFormat;
  /** What it means if the server reports no value. Defaults to "None", or "Off". */
  unset?: string;
  /** A separate limit of the same kind, which AMQP clients and pattern policies set. */
  amqpLimit?: string;
  /** Clearing this field removes the object that contains it. */
  isEssential?: boolean;
}

const SECTIONS: Record<string, Setting[]> = {
  Retries: [
    { path: 'max_retries', label: 'Attempt limit' },
    { path: 'max_deliveries', label: 'Delivery limit', unset: 'Unlimited', amqpLimit: 'max_returns' },
    { path: 'lease_seconds', label: 'Lease' },
    { path: 'max_attempt_seconds', label: 'Attempt time limit', unset: 'Unlimited' },
    { path: 'backoff.kind', label: 'Backoff', type: ['exponential', 'fixed', 'list'] },
    { path: 'backoff.base_seconds', label: 'Base delay', unset: 'Not used' },
    { path: 'backoff.cap_seconds', label: 'Max delay', unset: 'Not used' },
    { path: 'backoff.jitter', label: 'Jitter', type: ['none', 'full', 'equal'] },
    { path: 'outage_share', label: 'Outage share (0 to 1)', number: SHARE },
    { path: 'outage_seconds', label: 'Max outage' },
    { path: 'protect', label: 'Protect', type: 'boolean' },
    { path: 'breaker', label: 'Circuit breaker', type: 'switch' },
    { path: 'retry_rejected', label: 'Retry rejected messages', type: 'boolean' },
  ],
  'Dead letters': [
    { path: 'retention.dead_seconds', label: 'Retention', unset: 'Indefinite' },
    { path: 'redrive_limit', label: 'Redrive limit' },
    { path: 'keep_sent_seconds', label: 'Keep after sending to a broker' },
    { path: 'dead_target.queue', label: 'Dead-letter queue', type: 'text', isEssential: true },
    { path: 'group_by', label: 'Group causes by', type: 'text', unset: 'Error' },
    { path: 'owner', label: 'Owner', type: 'text' },
    { path: 'mask', label: 'Masked fields', type: 'list' },
  ],
  Delivery: [
    { path: 'order', label: 'Ordering by key', type: ['none', 'block', 'park', 'batch'] },
    { path: 'delay_seconds', label: 'Initial delay' },
    { path: 'ttl_seconds', label: 'Time to live', unset: 'Unlimited' },
    { path: 'max_processing', label: 'Concurrency limit', unset: 'Unlimited' },
    { path: 'max_rate', label: 'Deliveries per second', number: { isDecimal: true }, unset: 'Unlimited' },
    { path: 'push.url', label: 'Push to URL', type: 'text', unset: 'Workers poll', isEssential: true },
    { path: 'fair', label: 'Fair scheduling', type: 'boolean' },
  ],
  Capacity: [
    { path: 'max_messages', label: 'Max messages', unset: 'Unlimited', amqpLimit: 'max_ready_messages' },
    { path: 'max_bytes', label: 'Max bytes', unset: 'Unlimited', amqpLimit: 'max_ready_bytes' },
    { path: 'overflow', label: 'When full', type: ['reject', 'dead'] },
  ],
};

const FIELDS = Object.values(SECTIONS).flat();

const format = (policy: unknown) => JSON.stringify(policy, null, 2);
const belongsTo = (path: string, name?: string) => `${path}.`.startsWith(`${name}.`);

/** A value as a field shows it. */
function toText(value: unknown, { type }: Setting) {
  if (value == null) return '';
  if (type === 'boolean' || type === 'switch') return value ? 'On' : 'Off';
  return Array.isArray(value) ? value.join(', ') : String(value);
}

function fromText(text: string, { type, path }: Setting, original: JsonObject) {
  if (text === '') return undefined;
  if (type === 'boolean') return text === 'On';
  if (type === 'switch') return original[path] ?? {};
  if (type === 'list') return splitList(text);
  // A number field can start with a string from the JSON editor.
  return type || Number.isNaN(Number(text)) ? text : Number(text);
}

interface FieldProps {
  setting: Setting;
  draft: JsonObject;
  original: JsonObject;
  effective: EffectiveSetting[];
  onChange(draft: JsonObject): void;
}

/** The placeholder is the value that applies while the field is empty. The help gives the origin. */
function describeField({ setting, draft, original, effective }: FieldProps) {
  const { path, type, unset = type === 'boolean' || type === 'switch' ? 'Off' : 'None' } = setting;
  const [value, saved] = [valueAt(draft, path), valueAt(original, path)];
  const current = effectiveAt(effective, path, original);
  const currentText = toText(current.value, setting) || unset;
  const withDuration = (seconds: unknown, origin: string) =>
    path.endsWith('_seconds') && Number(seconds) >= 60 ? `${duration(Number(seconds))}; ${origin}` : capitalize(origin);
  // The server reports neither the value that a queue's own one replaces, nor the members of another kind of backoff.
  const isKindChanged = belongsTo(path, 'backoff') && valueAt(draft, 'backoff.kind') !== valueAt(original, 'backoff.kind');
  const isDefaultKnown = saved == null && !(isKindChanged && current.value == null);
  const placeholder = isDefaultKnown ? currentText : 'Default';

  if (toText(value, setting) !== toText(saved, setting)) {
    const change = withDuration(value, value == null ? 'returns to the default' : 'changed');
    const isImposed = current.origin === 'amqp' || current.origin === 'pattern';
    return { placeholder, help: isImposed ? `${change}. Now ${currentText}, from the ${describeOrigin(current)}` : change };
  }
  if (current.overrides) return { placeholder, help: `Overridden with ${currentText} by the ${describeOrigin(current)}` };
  const limit = effective.find(({ name, value }) => name === setting.amqpLimit && value != null);
  if (limit && current.value == null) return { placeholder: 'Not set', help: `Limited by the ${describeOrigin(limit)} (${limit.value})` };
  return { placeholder, help: withDuration(current.value, describeOrigin(current)) };
}

/** Holds only the queue's own value, so that an empty field inherits. */
function SettingField(props: FieldProps) {
  const { setting, draft, original, onChange } = props;
  const { path, label, type, isEssential } = setting;
  const { placeholder, help } = describeField(props);
  const unit = path.endsWith('_seconds') ? 'seconds' : undefined;
  const shared = {
    name: path,
    label: unit ? `${label} (${unit})` : label,
    help,
    defaultValue: toText(valueAt(draft, path), setting),
    'data-focus': belongsTo(path, useQuery().id),
  };

  function set(text: string) {
    const [outer] = path.split('.');
    const value = fromText(text, setting, original);
    if (!isEssential) onChange(withValue(draft, path, value));
    else if (value == null) onChange(withValue(draft, outer, undefined));
    else onChange(withValue({ ...draft, [outer]: draft[outer] ?? original[outer] }, path, value));
  }
  const options = type === 'boolean' ? ['On', 'Off'] : type === 'switch' ? ['On'] : type;
  if (Array.isArray(options)) {
    const inherited = type === 'switch' ? 'Off' : placeholder === 'Default' ? placeholder : `${placeholder} (default)`;
    return <Select {...shared} options={options} placeholder={inherited} onChange={({ target }) => set(target.value)} />;
  }
  if (type) return <Input {...shared} placeholder={placeholder} onInput={({ currentTarget }) => set(currentTarget.value)} />;
  return <NumberInput {...shared} {...setting.number} unit={unit} placeholder={placeholder} onValue={set} />;
}

/** The settings of AMQP clients and pattern policies that have no field, such as a length limit. */
function ExternalSettings({ effective }: { effective: EffectiveSetting[] }) {
  const settings = effective.filter(
    ({ name, origin }) => (origin === 'amqp' || origin === 'pattern') && !FIELDS.some(({ path }) => belongsTo(path, name)),
  );
  if (settings.length === 0) return null;
  return (
    <fieldset>
      <legend>Set by AMQP clients or pattern policies</legend>
      <SettingList settings={settings} />
    </fieldset>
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

export function SettingsDialog(props: { queue: Queue; effective: EffectiveSetting[] }) {
  const { queue } = props;
  const focus = useQuery().id;
  const [{ queue: opened, effective }] = useState(props);
  const original = ownSettings(opened, effective);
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
  const focusesJson = focus != null && !FIELDS.some(({ path }) => belongsTo(path, focus));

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
      <p>Values in italics are inherited. Clear a field to inherit its value again.</p>
      <ExternalSettings effective={effective} />
      {Object.entries(SECTIONS).map(([title, settings]) => (
        <fieldset key={title + revision} className="fields settings">
          <legend>{title}</legend>
          {settings.map((setting) => (
            <SettingField
              key={setting.path}
              setting={setting}
              draft={draft}
              original={original}
              effective={effective}
              onChange={(draft) => setState({ draft, text: format(draft), revision })}
            />
          ))}
        </fieldset>
      ))}
      <details open={focusesJson}>
        <summary>The queue's own settings as JSON, including rules and alerts</summary>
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
          <Diff before={format(opened.policy)} after={format(queue.policy)} />
          <Choice key={queue.etag} name="overwrite" label="Apply my changes on top" required />
        </>
      )}
      <AuditFields />
    </Dialog>
  );
}
