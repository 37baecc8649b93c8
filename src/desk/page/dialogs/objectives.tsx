// The part of the alerts dialog that edits a queue's objectives. As in the settings dialog, an empty field inherits.
import type { Queue, Schema } from '../api/types';
import { Choice, NumberInput, SHARE, type NumberFormat } from '../components/forms';
import { share } from '../components/objectives';
import { duration } from '../lib/format';
import { mergePatch } from '../lib/json';

type Name = keyof NonNullable<Schema['Policy']['objectives']>;
/** The queue's own objectives. */
export type Objectives = Record<Name, number | 'off' | null>;

const SECONDS: NumberFormat = { unit: 'seconds', min: 1 };
const FIELDS: Record<Name, NumberFormat & { label: string }> = {
  finish_seconds: { label: 'Time to finish (seconds)', ...SECONDS },
  dead_share: { label: 'Dead share (0 to 1)', ...SHARE },
  dead_per_hour: { label: 'Dead per hour', isDecimal: true },
  success_seconds: { label: 'No success (seconds)', ...SECONDS },
  triage_seconds: { label: 'Time to triage (seconds)', ...SECONDS },
};
const NAMES = Object.keys(FIELDS) as Name[];

export const objectivesOf = ({ policy }: Queue) =>
  Object.fromEntries(NAMES.map((name) => [name, policy.objectives?.[name] ?? null])) as Objectives;

const inheritedValue = ({ objectives }: Queue, name: Name) => (objectives?.inherited?.includes(name) ? objectives[name] : null);

function valueInEffect(queue: Queue, draft: Objectives, name: Name) {
  const value = draft[name] ?? inheritedValue(queue, name);
  return typeof value === 'number' ? value : null;
}

export const hasNoObjectives = (queue: Queue, draft: Objectives) => NAMES.every((name) => valueInEffect(queue, draft, name) == null);

/** The member of a merge patch; `undefined` changes nothing. */
export function objectivesPatch(queue: Queue, draft: Objectives) {
  const changes = mergePatch(objectivesOf(queue), draft);
  if (Object.keys(changes).length === 0) return undefined;
  return NAMES.every((name) => draft[name] == null) ? null : changes;
}

function describeEffect(name: Name, value: number | null, hasShare: boolean) {
  if (name === 'dead_per_hour') return hasShare ? 'Replaces the share if the queue only collects letters.' : 'A count instead of a share.';
  if (name === 'finish_seconds')
    return value == null ? 'From the time when a message is due.' : `Stalled once a message has been due for ${duration(value)}.`;
  if (name === 'success_seconds')
    return value == null ? 'Detects a stopped producer.' : `Stalled once no message has succeeded for ${duration(value)}.`;
  if (name === 'triage_seconds')
    return value == null ? 'Reports forgotten dead letters.' : `Pages once a dead letter has been unattended for ${duration(value)}.`;
  if (value == null) return 'With 0, one dead letter is too many.';
  return value === 0 ? 'Failing after one dead letter.' : `Failing once over ten messages more than ${share(value)} have died.`;
}

interface Props {
  queue: Queue;
  draft: Objectives;
  onChange(draft: Objectives): void;
}

/** The placeholder is the value that applies while the field is empty. */
function describeField({ queue, draft }: Props, name: Name) {
  const isCleared = draft[name] == null && objectivesOf(queue)[name] != null;
  if (isCleared) return { placeholder: 'Default', help: "Returns to the server's default, if there is one." };
  if (draft[name] === 'off') return { help: 'Turned off.' };

  const value = valueInEffect(queue, draft, name);
  const help = describeEffect(name, value, valueInEffect(queue, draft, 'dead_share') != null);
  if (draft[name] != null || value == null) return { help };
  return { placeholder: String(value), help: `${help} Server setting default.objectives.${name}.` };
}

export function ObjectiveFields(props: Props) {
  const { queue, draft, onChange } = props;
  const saved = objectivesOf(queue);
  const field = (name: Name) => {
    const set = (value: Objectives[Name]) => onChange({ ...draft, [name]: value });
    const isOff = draft[name] === 'off';
    const mayHaveDefault = saved[name] === 'off' || (queue.objectives?.inherited && (saved[name] ?? inheritedValue(queue, name)) != null);
    return (
      <div key={name} className="field">
        <NumberInput
          key={String(isOff)}
          name={name}
          placeholder="No objective"
          {...FIELDS[name]}
          {...describeField(props, name)}
          disabled={isOff}
          defaultValue={isOff ? '' : (draft[name] ?? '')}
          onValue={(text) => set(text ? Number(text) : null)}
        />
        {mayHaveDefault && (
          <Choice
            name={`${name}-off`}
            label="Turn off"
            aria-label={`Turn off: ${FIELDS[name].label}`}
            checked={isOff}
            onChange={() => set(isOff ? null : 'off')}
          />
        )}
      </div>
    );
  };
  return (
    <fieldset className="objectives">
      <legend>Objectives{queue.objectives?.default && " (the server's default until you change them)"}</legend>
      <div className="fields">{NAMES.map(field)}</div>
    </fieldset>
  );
}
