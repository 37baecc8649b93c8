// The part of the alerts dialog that edits a queue's objectives.
import type { Queue, Schema } from '../api/types';
import { Input } from '../components/forms';
import { share } from '../components/objectives';
import { duration } from '../lib/format';

export type Objectives = Required<NonNullable<Schema['Policy']['objectives']>>;

/** Those in effect. A queue's own replace all of the server's default, so the form starts with that. */
export function objectivesOf({ objectives, policy }: Queue): Objectives {
  const declared = policy.objectives ?? objectives;
  return {
    finish_seconds: declared?.finish_seconds ?? null,
    dead_share: declared?.dead_share ?? null,
    success_seconds: declared?.success_seconds ?? null,
    dead_per_hour: declared?.dead_per_hour ?? null,
  };
}

export const hasNoObjectives = (draft: Objectives) => Object.values(draft).every((value) => value == null);

/** The member of a merge patch; `undefined` changes nothing. Clearing the default stores `{}`, which exempts the queue from it. */
export function objectivesPatch(queue: Queue, draft: Objectives) {
  const before = objectivesOf(queue);
  if (Object.entries(before).every(([name, value]) => draft[name as keyof Objectives] === value)) return undefined;
  return hasNoObjectives(draft) && !queue.objectives?.default ? null : draft;
}

const finishHelp = (seconds: number | null) =>
  seconds == null ? 'From the time when a message is due.' : `Stalled once a message has been due for ${duration(seconds)}.`;

function deadHelp(value: number | null) {
  if (value == null) return 'With 0, one dead letter is too many.';
  return value === 0 ? 'Failing after one dead letter.' : `Failing once over ten messages more than ${share(value)} have died.`;
}

const successHelp = (seconds: number | null) =>
  seconds == null ? 'Detects a stopped producer.' : `Stalled once no message has succeeded for ${duration(seconds)}.`;

const hourlyHelp = ({ dead_share }: Objectives) =>
  dead_share == null ? 'A count instead of a share.' : 'Replaces the share if the queue only collects letters.';

export function ObjectiveFields(props: { draft: Objectives; isDefault?: boolean; onChange(draft: Objectives): void }) {
  const { draft, isDefault, onChange } = props;
  const field = (name: keyof Objectives) => ({
    name,
    type: 'number',
    placeholder: 'No objective',
    defaultValue: draft[name] ?? '',
    onInput: ({ currentTarget: { value } }: { currentTarget: HTMLInputElement }) =>
      onChange({ ...draft, [name]: value === '' ? null : Number(value) }),
  });
  return (
    <fieldset className="objectives">
      <legend>Objectives{isDefault && " (the server's default until you change them)"}</legend>
      <div className="fields">
        <Input {...field('finish_seconds')} label="Time to finish (seconds)" min={1} help={finishHelp(draft.finish_seconds)} />
        <Input {...field('dead_share')} label="Dead share (0 to 1)" min={0} max={1} step="any" help={deadHelp(draft.dead_share)} />
        <Input {...field('dead_per_hour')} label="Dead per hour" min={0} step="any" help={hourlyHelp(draft)} />
        <Input {...field('success_seconds')} label="No success (seconds)" min={1} help={successHelp(draft.success_seconds)} />
      </div>
    </fieldset>
  );
}
