// How the messages of a cause differ from other messages.
import { get, optional } from '../api/client';
import type { Schema } from '../api/types';
import { count } from '../lib/format';
import { REFRESH_MS, useResource } from '../state/resource';
import { Card, Time, type Tone } from './basics';
import { Meter } from './charts';

/** Further differences are folded, so that the stack trace stays in view. */
const SHOWN = 3;
const SOURCE_REFRESH_MS = 60_000;

/** The compared messages, in the singular and plural. */
const BASELINES = {
  succeeded: ['succeeded message', 'succeeded messages'],
  neighbors: ['neighboring record', 'neighboring records'],
  other_causes: ['letter of another cause', 'letters of other causes'],
  earlier: ['earlier letter', 'earlier letters'],
};

/** Loads apart from the page, and for a source less often, because the server may have to ask the broker. */
export const useComparison = (key: string) =>
  useResource<Schema['Comparison'] | null | undefined>(
    key,
    () => optional(get('/groups/{key}/differences', { key })),
    (comparison) => (comparison?.baseline ? SOURCE_REFRESH_MS : REFRESH_MS),
  ).data;

/** Only all is 100%, and only none is 0%. */
function shareText({ matching, compared }: Schema['DifferenceShare']) {
  const percent = (100 * matching) / compared;
  return matching > 0 && percent < 1 ? '<1%' : `${Math.min(Math.round(percent), matching < compared ? 99 : 100)}%`;
}

const Share = ({ share, of, tone }: { share: Schema['DifferenceShare']; of: string; tone: Tone }) => (
  <div title={`${share.matching} of ${share.compared}`}>
    <b>{shareText(share)}</b> <small>of {of}</small>
    <Meter parts={[{ label: `Matches among ${of}`, value: share.matching, tone }]} total={share.compared} />
  </div>
);

export interface Subject {
  /** What the compared messages of the cause are. */
  noun: 'dead letter' | 'retrying message';
  /** The list of those that also match the filter. */
  link(filter: string): string;
}

function Difference({ difference, subject, baseline }: { difference: Schema['Difference']; subject: Subject; baseline?: string }) {
  const { field, description, filter, letters, succeeded, others, among, named } = difference;
  const statement = (
    <>
      <code>{field}</code> {description}
    </>
  );
  return (
    <li>
      <div>
        {filter ? <a href={subject.link(filter)}>{statement}</a> : statement}
        {named && baseline && (
          <div>
            <small>Mentioned by the error or the failing line</small>
          </div>
        )}
        {among && (
          <div>
            <small>Among messages where {among}</small>
          </div>
        )}
      </div>
      <Share share={letters} of={subject.noun === 'dead letter' ? 'these letters' : 'these messages'} tone="bad" />
      {baseline && <Share share={others ?? succeeded} of={baseline} tone={others ? 'warn' : 'good'} />}
    </li>
  );
}

export function Differences({ comparison, queue, subject }: { comparison: Schema['Comparison']; queue: string; subject: Subject }) {
  const { letters, succeeded, others, baseline = 'succeeded', neighbors_error: error } = comparison;
  const differences = comparison.hints ?? comparison.differences;
  const nouns = baseline === 'none' ? undefined : BASELINES[baseline];
  const samples =
    nouns &&
    `${count(letters, subject.noun)} and ${count(others ?? succeeded, nouns[0], nouns[1])}${baseline === 'neighbors' ? ' without a failure' : ''}`;
  const isEmpty = differences.length === 0;
  const shown = differences.filter(({ correlated }) => !correlated).slice(0, SHOWN);
  const folded = differences.filter((difference) => !shown.includes(difference));
  const list = (items: Schema['Difference'][]) => (
    <ul className="items differences">
      {items.map((difference) => (
        <Difference key={difference.field + difference.description} difference={difference} subject={subject} baseline={nouns?.[1]} />
      ))}
    </ul>
  );
  return (
    <Card title="Differences" aside={samples && !isEmpty && <small>Between {samples}</small>}>
      {!samples && <p>There are no succeeded messages to compare with. The error points to {isEmpty ? 'no field.' : 'these fields:'}</p>}
      {samples && isEmpty && (
        <p>
          {succeeded ? `No significant difference between ${samples}.` : `The queue ${queue} holds no succeeded messages to compare with.`}
        </p>
      )}
      {!isEmpty && list(shown)}
      {folded.length > 0 && (
        <details>
          <summary>
            {count(folded.length, folded.every(({ correlated }) => correlated) ? 'correlated difference' : 'more difference')}
          </summary>
          {list(folded)}
        </details>
      )}
      {comparison.computed_at && (
        <small>
          Compared at <Time at={comparison.computed_at} exact />. The succeeded messages of that time have expired.
        </small>
      )}
      {error && <small>The neighboring records could not be read: {error}</small>}
    </Card>
  );
}
