// A queue's objectives, beside the figures that they are compared with.
import type { Schema } from '../api/types';
import { duration } from '../lib/format';
import { Card, Stats } from './basics';

type Objectives = Schema['QueueObjectives'];

// An objective can be as small as 0.001%.
const shareFormat = new Intl.NumberFormat('en', { style: 'percent', maximumSignificantDigits: 3 });
export const share = (value: number) => shareFormat.format(value);

interface Comparison {
  figure: string;
  objective?: string;
  isMissed: boolean;
}

export const finishTime = ({ oldest_unfinished_seconds: age, finish_seconds, missed }: Objectives): Comparison => ({
  figure: duration(age),
  objective: finish_seconds == null ? undefined : duration(finish_seconds),
  isMissed: missed.includes('finish_seconds'),
});

export const deadShare = ({ dead_share_last_hour: measured, dead_share, missed }: Objectives): Comparison => ({
  figure: measured == null ? '–' : share(measured),
  objective: dead_share == null ? undefined : share(dead_share),
  isMissed: missed.includes('dead_share'),
});

export const Compared = ({ figure, objective, isMissed }: Comparison) => (
  <span className="compared">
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
    {objectives.dead_share != null && (
      <small className="block">
        Dead <Compared {...deadShare(objectives)} />
      </small>
    )}
  </>
);

const Figure = ({ label, figure, objective, isMissed }: Comparison & { label: string }) => (
  <div className={isMissed ? 'bad' : undefined}>
    <dt>{label}</dt>
    <dd data-stat={label}>
      {figure} <small className="block">{objective ? `Objective: ${objective}${isMissed ? ', missed' : ''}` : 'No objective'}</small>
    </dd>
  </div>
);

export const ObjectivesCard = (objectives: Objectives) => (
  <Card title="Objectives" aside={objectives.default && <small>The server's default</small>}>
    <Stats>
      <Figure label="Oldest unfinished" {...finishTime(objectives)} />
      <Figure label="Dead in the last hour" {...deadShare(objectives)} />
    </Stats>
  </Card>
);
