// The part of the alerts dialog that edits a queue's objectives.
import type { Queue, Schema } from '../api/types';
import { Input } from '../components/forms';
import { share } from '../components/objectives';
import { duration } from '../lib/format';

export type Objectives = Required<NonNullable<Schema['Policy']['objectives']>>;

/** Those in effect. A queue's own replace all of the server's default, so the form starts with that. */
export const objectivesOf = ({ objectives }: Queue): Objectives => ({
  finish_seconds: objectives?.finish_seconds ?? null,
  dead_share: objectives?.dead_share ?? null,
});

/** The member of a merge patch; `undefined` changes nothing. Clearing the default stores `{}`, which exempts the queue from it. */
export function objectivesPatch(queue: Queue, draft: Objectives) {
  const before = objectivesOf(queue);
  if (draft.finish_seconds === before.finish_seconds && draft.dead_share === before.dead_share) return undefined;
  const isEmpty = draft.finish_seconds == null && draft.dead_share == null;
  return isEmpty && !queue.objectives?.default ? null : draft;
}

const finishHelp = (seconds: number | null) =>
  seconds == null ? 'From the time when a message is due.' : `Stalled once a message has been due for ${duration(seconds)}.`;

function deadHelp(value: number | null) {
  if (value == null) return 'With 0, one dead letter is too many.';
  return value === 0 ? 'Failing after one dead letter.' : `Failing once over ten messages more than ${share(value)} have died.`;
}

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
      </div>
    </fieldset>
  );
}
