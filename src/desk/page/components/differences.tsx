// How the dead letters of a cause differ from succeeded messages.
import type { Schema } from '../api/types';
import { count } from '../lib/format';
import { href } from '../state/route';
import { Card, type Tone } from './basics';
import { Meter } from './charts';

/** Further differences are folded, so that the stack trace stays in view. */
const SHOWN = 3;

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

function Difference({ difference, causeFilter }: { difference: Schema['Difference']; causeFilter: string }) {
  const { field, description, filter, letters, succeeded } = difference;
  const statement = (
    <>
      <code>{field}</code> {description}
    </>
  );
  return (
    <li>
      <div>{filter ? <a href={href('letters', '', { q: `${causeFilter} ${filter}` })}>{statement}</a> : statement}</div>
      <Share share={letters} of="these letters" tone="bad" />
      <Share share={succeeded} of="succeeded messages" tone="good" />
    </li>
  );
}

export function Differences({ comparison, queue, filter }: { comparison: Schema['Comparison']; queue: string; filter: string }) {
  const { letters, succeeded, differences } = comparison;
  const samples = `${count(letters, 'dead letter')} and ${count(succeeded, 'succeeded message')}`;
  if (differences.length === 0)
    return (
      <Card title="Differences">
        <p>
          {succeeded ? `No significant difference between ${samples}.` : `The queue ${queue} holds no succeeded messages to compare with.`}
        </p>
      </Card>
    );
  const list = (items: Schema['Difference'][]) => (
    <ul className="items differences">
      {items.map((difference) => (
        <Difference key={difference.field + difference.description} difference={difference} causeFilter={filter} />
      ))}
    </ul>
  );
  return (
    <Card title="Differences" aside={<small>Between {samples}</small>}>
      {list(differences.slice(0, SHOWN))}
      {differences.length > SHOWN && (
        <details>
          <summary>{count(differences.length - SHOWN, 'more difference')}</summary>
          {list(differences.slice(SHOWN))}
        </details>
      )}
    </Card>
  );
}
