// A queue's objectives, beside the figures that they are compared with.
import type { Schema } from '../api/types';
import { duration, number } from '../lib/format';
import { Card } from './basics';

type Objectives = Schema['QueueObjectives'];

// An objective can be as small as 0.001%.
const shareFormat = new Intl.NumberFormat('en', { style: 'percent', maximumSignificantDigits: 3 });
export const share = (value: number) => shareFormat.format(value);

interface Comparison {
  figure: string;
  objective?: string;
  isMissed: boolean;
  /** How to end a miss. */
  advice?: string;
}

export const finishTime = ({ oldest_unfinished_seconds: age, finish_seconds, missed }: Objectives): Comparison => ({
  figure: duration(age),
  objective: finish_seconds == null ? undefined : duration(finish_seconds),
  isMissed: missed.includes('finish_seconds'),
});

const successTime = ({ silent_seconds = 0, success_seconds = 0 }: Objectives): Comparison => ({
  figure: duration(silent_seconds),
  objective: duration(success_seconds),
  // `missed` omits a silence that another incident explains.
  isMissed: silent_seconds >= success_seconds,
});

const triageTime = ({ triage_seconds = 0, missed }: Objectives): Comparison => {
  const isMissed = missed.includes('triage_seconds');
  return { figure: isMissed ? 'Open incident' : 'None overdue', objective: duration(triage_seconds), isMissed };
};

/** The last hour's deaths. If they do not explain a miss, it is due to earlier ones. */
export function deaths(objectives: Objectives): Comparison & { label: string } {
  const { dead_share, dead_share_last_hour, dead_per_hour, dead_last_hour, excess, missed } = objectives;
  const isCount = dead_last_hour != null;
  const isHourly = isCount && dead_per_hour != null;
  const allowed = isHourly ? dead_per_hour : dead_share;
  const measured = isCount ? dead_last_hour : dead_share_last_hour;
  const objective = allowed == null ? undefined : isHourly ? `${allowed} per hour` : isCount ? 'none' : share(allowed);
  const isMissed = missed.includes('dead_share') || missed.includes('dead_per_hour');
  if (isMissed && allowed === 0) {
    const advice = 'A death counts until its letter is discarded or successfully redriven, or for a day if it has no letter.';
    return { label: 'Deaths', figure: `${number(excess || 1)} unresolved`, objective, isMissed, advice };
  }
  if (isMissed && (measured ?? 0) <= (allowed ?? 0)) {
    const advice = `Earlier deaths count until ${isHourly ? 'time makes' : 'successes make'} up for them, or their letters are discarded or successfully redriven.`;
    return { label: 'Deaths', figure: 'Earlier excess', objective, isMissed, advice };
  }
  const figure = measured == null ? '–' : isCount ? number(measured) : share(measured);
  return { label: 'Dead in the last hour', figure, objective, isMissed };
}

const limitsDeaths = ({ dead_share, dead_per_hour }: Objectives) => dead_share != null || dead_per_hour != null;

export const Compared = ({ figure, objective, isMissed, advice }: Comparison) => (
  <span className="compared" title={advice}>
    <span className={isMissed ? 'bad' : undefined}>{figure}</span>
    {objective && <small> / {objective}</small>}
  </span>
);

/** For narrow screens, which have no columns for them. */
export const DeclaredObjectives = (objectives: Objectives) => (
  <>
    {objectives.finish_seconds != null && (
      <small className="block">
        Oldest <Compared {...finishTime(objectives)} />
      </small>
    )}
    {limitsDeaths(objectives) && (
      <small className="block">
        Dead <Compared {...deaths(objectives)} />
      </small>
    )}
    {objectives.success_seconds != null && (
      <small className="block">
        No success <Compared {...successTime(objectives)} />
      </small>
    )}
  </>
);

const Figure = ({ label, figure, objective, isMissed, advice }: Comparison & { label: string }) => (
  <div className={isMissed ? 'bad' : undefined}>
    <dt>{label}</dt>
    <dd data-stat={label}>
      {figure} <small className="block">{objective ? `Objective: ${objective}${isMissed ? ', missed' : ''}` : 'No objective'}</small>
      {advice && <small className="block">{advice}</small>}
    </dd>
  </div>
);

export const ObjectivesCard = (objectives: Objectives) => (
  <Card title="Objectives" aside={objectives.default && <small>The server's default</small>}>
    <dl className="stats objective-figures">
      <Figure label="Oldest unfinished" {...finishTime(objectives)} />
      <Figure {...deaths(objectives)} />
      {objectives.success_seconds != null && <Figure label="Without a success" {...successTime(objectives)} />}
      {objectives.triage_seconds != null && <Figure label="Unattended letters" {...triageTime(objectives)} />}
    </dl>
  </Card>
);
