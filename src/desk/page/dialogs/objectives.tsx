// The part of the alerts dialog that edits a queue's objectives.
import type { Queue, Schema } from '../api/types';
import { Input } from '../components/forms';
import { share } from '../components/objectives';
import { duration } from '../lib/format';

type Name = keyof NonNullable<Schema['Policy']['objectives']>;
export type Objectives = Record<Name, number | null>;

/** Those in effect: the queue's own, and those that it inherits from the server. */
export function objectivesOf({ objectives, policy }: Queue): Objectives {
  const inEffect = (name: Name) => {
    const isInherited = objectives?.inherited?.includes(name) ?? policy.objectives == null;
    const value = isInherited ? objectives?.[name] : policy.objectives?.[name];
    return typeof value === 'number' ? value : null;
  };
  return {
    finish_seconds: inEffect('finish_seconds'),
    dead_share: inEffect('dead_share'),
    success_seconds: inEffect('success_seconds'),
    dead_per_hour: inEffect('dead_per_hour'),
  };
}

export const hasNoObjectives = (draft: Objectives) => Object.values(draft).every((value) => value == null);

/** The member of a merge patch; `undefined` changes nothing. */
export function objectivesPatch(queue: Queue, draft: Objectives): Schema['Policy']['objectives'] {
  const before = objectivesOf(queue);
  const changed = Object.entries(draft).filter(([name, value]) => before[name as Name] !== value);
  if (changed.length === 0) return undefined;
  if (queue.objectives?.inherited) return Object.fromEntries(changed.map(([name, value]) => [name, value ?? 'off']));
  // A queue's own objectives replace all of `objectives-default`, and `{}` exempts the queue from it.
  if (queue.objectives?.default) return draft;
  const declinesDefault = Object.values(queue.policy.objectives ?? {}).includes('off');
  return hasNoObjectives(draft) && !declinesDefault ? null : Object.fromEntries(changed);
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

export function ObjectiveFields({ queue, draft, onChange }: { queue: Queue; draft: Objectives; onChange(draft: Objectives): void }) {
  const isInherited = (name: Name) => queue.objectives?.inherited?.includes(name) && draft[name] === objectivesOf(queue)[name];
  const field = (name: Name, help: string) => ({
    name,
    help: isInherited(name) ? `${help} Server setting default.objectives.${name}.` : help,
    type: 'number',
    placeholder: 'No objective',
    defaultValue: draft[name] ?? '',
    onInput: ({ currentTarget: { value } }: { currentTarget: HTMLInputElement }) =>
      onChange({ ...draft, [name]: value === '' ? null : Number(value) }),
  });
  return (
    <fieldset className="objectives">
      <legend>Objectives{queue.objectives?.default && " (the server's default until you change them)"}</legend>
      <div className="fields">
        <Input {...field('finish_seconds', finishHelp(draft.finish_seconds))} label="Time to finish (seconds)" min={1} />
        <Input {...field('dead_share', deadHelp(draft.dead_share))} label="Dead share (0 to 1)" min={0} max={1} step="any" />
        <Input {...field('dead_per_hour', hourlyHelp(draft))} label="Dead per hour" min={0} step="any" />
        <Input {...field('success_seconds', successHelp(draft.success_seconds))} label="No success (seconds)" min={1} />
      </div>
    </fieldset>
  );
}
