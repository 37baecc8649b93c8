// Edits a queue's objectives and alerts, and tests the alerts before they are saved.
import { useState } from 'react';
import { post, request } from '../api/client';
import type { Queue, Schema } from '../api/types';
import { Notice } from '../components/basics';
import { Dialog } from '../components/dialog';
import { AuditFields, Choice, Input, NumberInput, SHARE, type Values } from '../components/forms';
import { duration, sentence } from '../lib/format';
import { mergePatch } from '../lib/json';
import { ObjectiveFields, hasNoObjectives, objectivesOf, objectivesPatch } from './objectives';

type Alert = Schema['Alert'];
type Format = NonNullable<Alert['format']>;

const ALERTS_MAX = 16;

const THRESHOLDS = {
  after_seconds: 'For (seconds)',
  per_minute: 'Dead letters per minute',
  share: 'Share of the retention',
  within_seconds: 'Within (seconds)',
  records: 'Records',
};
type Threshold = keyof typeof THRESHOLDS;

/** Each kind's thresholds, with the server's defaults. */
const KINDS: Record<Alert['kind'], { label: string; defaults?: Partial<Record<Threshold, number>> }> = {
  unhealthy: { label: 'The queue is unhealthy' },
  objective: { label: 'An objective is missed' },
  failing: { label: 'A cause keeps failing' },
  waiting: { label: 'A message waits too long', defaults: { after_seconds: 900 } },
  new_group: { label: 'A new cause appears' },
  regressed_group: { label: 'A resolved cause recurs' },
  dead_letter: { label: 'A dead letter is waiting', defaults: { after_seconds: 3600 } },
  rate: { label: 'Many messages fail', defaults: { per_minute: 60 } },
  oldest_age: { label: 'A dead letter is getting old', defaults: { share: 0.8 } },
  soonest_expiry: { label: 'A dead letter will expire', defaults: { within_seconds: 86400 } },
  breaker_opened: { label: 'The breaker opens, or protect slows work' },
  redrive_stopped: { label: 'A redrive stops' },
  source_failing: { label: 'The source is failing', defaults: { after_seconds: 300 } },
  source_lag: { label: 'The source lags', defaults: { records: 10000, after_seconds: 300 } },
  source_lost: { label: 'The source loses records' },
  consumer_stalled: { label: 'A watched consumer stalls' },
};

const FORMATS: Record<Format, { label: string; help: string }> = {
  slack: { label: 'Slack', help: 'The URL of an incoming webhook. It is hidden once saved.' },
  teams: { label: 'Microsoft Teams', help: "The URL of a workflow's webhook. It is hidden once saved." },
  pagerduty: { label: 'PagerDuty', help: 'Usually https://events.pagerduty.com/v2/enqueue.' },
  json: { label: 'Webhook (JSON)', help: 'Receives the alert as a POST request.' },
};

/** A pager should ring only for a missed objective. A chat can take the earlier warnings too. */
const proposedKind = (format: Format): Alert['kind'] => (format === 'pagerduty' ? 'objective' : 'unhealthy');

const describe = ({ kind, format = 'json' }: Alert) => `${KINDS[kind].label}: ${FORMATS[format].label}`;

function Menu<T extends string>(props: {
  id: string;
  label: string;
  value: T;
  options: Record<T, { label: string }>;
  onChange(value: T): void;
}) {
  return (
    <div className="field">
      <label htmlFor={props.id}>{props.label}</label>
      <select id={props.id} value={props.value} onChange={({ target }) => props.onChange(target.value as T)}>
        {(Object.keys(props.options) as T[]).map((value) => (
          <option key={value} value={value}>
            {props.options[value].label}
          </option>
        ))}
      </select>
    </div>
  );
}

/** Without `alerts`, tests the default. A result is shown only while the alert is unchanged. */
function TestActions({ queue, alerts, index, onRemove }: { queue: string; alerts?: Alert[]; index: number; onRemove?(): void }) {
  const alert = alerts?.[index];
  const [test, setTest] = useState<{ alert?: Alert; isPending?: boolean; error?: string | null }>();
  async function send() {
    setTest({ alert, isPending: true });
    const { error } = await post('/queues/{queue}/alerts/test', { queue }, alert ? { alerts: [alert] } : { index }).catch((e: Error) => ({
      error: e.message.replace(/^alerts\[0\]\./, ''),
    }));
    setTest({ alert, error });
  }
  return (
    <>
      <div className="actions">
        <button type="button" disabled={test?.isPending} onClick={send}>
          Send a test
        </button>
        {onRemove && (
          <button type="button" onClick={onRemove}>
            Remove
          </button>
        )}
      </div>
      <div aria-live="polite">
        {test && !test.isPending && test.alert === alert && (
          <Notice tone={test.error ? 'bad' : 'good'}>
            {test.error ? `The test failed. ${sentence(test.error.replace(/\.$/, ''))}` : 'The receiver accepted the test.'}
          </Notice>
        )}
      </div>
    </>
  );
}

function AlertFields({ id, alert, onChange }: { id: string; alert: Alert; onChange(alert: Alert): void }) {
  const { kind, format = 'json' } = alert;
  // The kind of a new alert follows its format until the user chooses one.
  const [isKindProposed, setKindProposed] = useState(!alert.url);
  const noThresholds = Object.fromEntries(Object.keys(THRESHOLDS).map((name) => [name, undefined]));
  const text = (name: 'url' | 'routing_key' | 'secret') => ({
    name: `${id}-${name}`,
    value: alert[name] ?? '',
    onChange: ({ target }: { target: HTMLInputElement }) => onChange({ ...alert, [name]: target.value.trim() || undefined }),
  });
  const number = (name: Threshold | 'repeat_seconds', label: string, fallback?: number) => {
    const value = alert[name] ?? fallback ?? 0;
    const isSeconds = name.endsWith('_seconds');
    return (
      <NumberInput
        key={kind + name}
        name={`${id}-${name}`}
        label={label}
        unit={isSeconds ? 'seconds' : undefined}
        {...(name === 'share' && SHARE)}
        placeholder={String(fallback ?? 'Never')}
        defaultValue={alert[name]}
        help={isSeconds && value >= 60 && duration(value)}
        onValue={(text) => onChange({ ...alert, [name]: text ? Number(text) : undefined })}
      />
    );
  };
  const flag = (name: 'values' | 'awaiting_approval') => ({
    name: `${id}-${name}`,
    checked: alert[name] ?? false,
    onChange: ({ target }: { target: HTMLInputElement }) => onChange({ ...alert, [name]: target.checked || undefined }),
  });
  return (
    <>
      <div className="fields">
        <Menu
          id={`${id}-kind`}
          label="When"
          value={kind}
          options={KINDS}
          onChange={(kind) => {
            setKindProposed(false);
            onChange({ ...alert, ...noThresholds, awaiting_approval: undefined, kind });
          }}
        />
        {Object.entries(KINDS[kind].defaults ?? {}).map(([name, value]) => number(name as Threshold, THRESHOLDS[name as Threshold], value))}
        {kind === 'unhealthy' || kind === 'objective'
          ? number('repeat_seconds', 'Remind every (seconds)')
          : number('repeat_seconds', 'At most every (seconds)', kind === 'new_group' || kind === 'regressed_group' ? 40 : 3600)}
        <Menu
          id={`${id}-format`}
          label="Send to"
          value={format}
          options={FORMATS}
          onChange={(format) =>
            onChange({
              ...alert,
              kind: isKindProposed ? proposedKind(format) : kind,
              format,
              url: '',
              secret: undefined,
              routing_key: undefined,
            })
          }
        />
      </div>
      {format === 'pagerduty' && kind === 'unhealthy' && (
        <Notice>This also pages for failures that miss no objective. For a pager, choose “{KINDS.objective.label}”.</Notice>
      )}
      <Input {...text('url')} label="URL" required help={FORMATS[format].help} />
      {format === 'pagerduty' && <Input {...text('routing_key')} label="Integration key" required help="It is hidden once saved." />}
      {format === 'json' && <Input {...text('secret')} label="Signing secret" placeholder="Unsigned" />}
      {kind === 'redrive_stopped' && <Choice {...flag('awaiting_approval')} label="Also when a redrive awaits approval" />}
      <Choice {...flag('values')} label="Quote values from messages" help="They can be personal data." />
    </>
  );
}

export function AlertsDialog({ queue }: { queue: Queue }) {
  const [opened] = useState(queue);
  const name = queue.queue;
  const [{ rows, nextKey }, setState] = useState(() => ({
    rows: (opened.policy.alerts ?? []).map((alert, key) => ({ alert, key })),
    nextKey: ALERTS_MAX,
  }));
  const [objectives, setObjectives] = useState(objectivesOf(opened));
  const alerts = rows.map(({ alert }) => alert);
  const settingOf = ({ kind }: Alert) => opened.server_receivers?.find(({ kinds }) => kinds.includes(kind))?.setting;
  // For a test, the server numbers the inherited alerts after the saved ones.
  const inherited = (opened.default_alerts ?? [])
    .map((alert, index) => ({ alert, index: index + (opened.policy.alerts?.length ?? 0) }))
    .filter(({ alert }) => !alerts.some(({ kind }) => kind === alert.kind));
  const setRows = (next: typeof rows) => setState({ rows: next, nextKey: nextKey + 1 });
  function submit({ reason, silent }: Values) {
    const changes = mergePatch({ alerts: opened.policy.alerts }, { alerts: alerts.length || silent ? alerts : null });
    const body = { ...changes, objectives: objectivesPatch(opened, objectives) };
    return request('patch', '/queues/{queue}', { queue: name, reason }, { body, etag: opened.etag });
  }

  return (
    <Dialog title={`Alerts of ${name}`} wide confirm="Save" submit={submit}>
      <ObjectiveFields queue={opened} draft={objectives} onChange={setObjectives} />
      {rows.map(({ alert, key }, index) => (
        <fieldset key={key} className="alert">
          <legend>Alert {index + 1}</legend>
          <AlertFields
            id={`alert-${key}`}
            alert={alert}
            onChange={(alert) => setRows(rows.map((row) => (row.key === key ? { key, alert } : row)))}
          />
          {alert.kind === 'objective' && hasNoObjectives(opened, objectives) && (
            <Notice tone="warn">Declare an objective above. Without one, this alert reports only broken schedules.</Notice>
          )}
          <TestActions queue={name} alerts={alerts} index={index} onRemove={() => setRows(rows.filter((row) => row.key !== key))} />
        </fieldset>
      ))}
      {rows.length === 0 && <p>This queue has no alerts of its own.{inherited.length > 0 && " The server's default applies:"}</p>}
      {rows.length > 0 && inherited.length > 0 && <p>The queue also has these alerts of the server:</p>}
      {inherited.map(({ alert, index }) => (
        <fieldset key={index} className="alert">
          <legend>
            {describe(alert)} ({settingOf(alert)})
          </legend>
          <TestActions queue={name} index={index} />
        </fieldset>
      ))}
      {rows.length === 0 && (
        <Choice name="silent" label="Never use the server's default alerts" defaultChecked={opened.policy.alerts?.length === 0} />
      )}
      <div>
        <button
          type="button"
          disabled={rows.length === ALERTS_MAX}
          onClick={() => setRows([...rows, { key: nextKey, alert: { kind: 'unhealthy', format: 'slack', url: '' } }])}
        >
          Add an alert
        </button>
      </div>
      <AuditFields />
    </Dialog>
  );
}
