// Groups everything that needs attention by its cause, so that one error in several queues is one problem.
import type { Group, ListedQueue, Schema } from '../api/types';

type Incident = Schema['Incident'];

/** Causes other than an error. `verdict` is a queue's own reason, such as a bad version, which no other queue shares. */
export type Condition = NonNullable<ListedQueue['attention']>[number] | 'silent' | 'verdict';

/** What first brought a problem up, in the order of urgency. */
export type Stage = 'harm' | 'open' | 'attention' | 'acknowledged';

/** A problem's part in one queue. */
export interface Affected {
  name: string;
  /** Set if the queue's state is part of the problem. */
  queue?: ListedQueue;
  incidents: Incident[];
  causes: Group[];
}

export interface Problem {
  key: string;
  stage: Stage;
  subject: { error: string; cause: string } | { condition: Condition };
  affected: Affected[];
}

export interface Observations {
  /** The most harmed first. */
  unhealthy: ListedQueue[];
  /** Healthy queues that need attention. */
  flagged: ListedQueue[];
  /** The causes that have retrying messages, and those of them that make a queue fail. */
  retrying: Group[];
  failing: Group[];
  open: Group[];
  acknowledged: Group[];
}

export const incidentsIn = ({ affected }: Problem) => affected.flatMap(({ incidents }) => incidents);
export const causesIn = ({ affected }: Problem) => affected.flatMap(({ causes }) => causes);

function conditionOf({ attention = [] }: ListedQueue, incident?: Incident): Condition {
  if (incident?.kind === 'silent') return 'silent';
  if (incident && incident.kind !== 'late') return 'verdict';
  return attention.find((flag) => flag === 'paused' || flag === 'no_workers') ?? 'verdict';
}

/** Problems with an incident come first, because they have paged. The others keep the order of the observations. */
export function findProblems({ unhealthy, flagged, retrying, failing, open, acknowledged }: Observations): Problem[] {
  const problems = new Map<string, Problem>();
  const byCause = new Map<string, Affected>();
  const known = new Map([...retrying, ...open, ...acknowledged].map((group) => [group.key, group]));

  const affect = (stage: Stage, subject: Problem['subject'], name: string) => {
    const key = 'error' in subject ? `error ${subject.error}` : subject.condition + (subject.condition === 'verdict' ? ` ${name}` : '');
    const problem = problems.get(key) ?? { key, stage, subject, affected: [] };
    problems.set(key, problem);
    if (!problem.affected.some((other) => other.name === name)) problem.affected.push({ name, incidents: [], causes: [] });
    return problem.affected.find((other) => other.name === name)!;
  };
  const errorOf = (cause?: string, title?: string) => {
    const error = (cause && known.get(cause)?.title) || title;
    return cause && error ? { error, cause } : undefined;
  };
  const addCause = (stage: Stage, group: Group) => {
    const affected = byCause.get(group.key) ?? affect(stage, { error: group.title, cause: group.key }, group.queue);
    if (!affected.causes.some(({ key }) => key === group.key)) affected.causes.push(group);
  };

  for (const queue of unhealthy) {
    const { state, cause, incidents = [] } = queue.health;
    for (const incident of incidents) {
      // An incident without a cause belongs to the problem of its page.
      const onPage = incidents.filter(({ page }) => page === incident.page);
      const lead = incident.cause ? incident : (onPage.find(({ cause }) => cause) ?? onPage[0]);
      const affected = affect('harm', errorOf(lead.cause, lead.error) ?? { condition: conditionOf(queue, lead) }, queue.queue);
      affected.queue = queue;
      affected.incidents.push(incident);
    }
    const own = failing.filter((group) => group.queue === queue.queue);
    // The verdict names no muted cause, whereas the incident of its deaths does.
    const isDying = !cause && incidents.some(({ kind }) => kind === 'dying');
    // The reason of a degraded or stalled queue says more than its cause: it names the host, version or message.
    const isExplained = state === 'failing' ? own.length > 0 || isDying : state !== 'degraded' && incidents.length > 0;
    if (!isExplained && !incidents.some((incident) => incident.cause === cause)) {
      const error = state === 'failing' ? errorOf(cause) : undefined;
      const affected = affect('harm', error ?? { condition: state === 'stalled' ? conditionOf(queue) : 'verdict' }, queue.queue);
      affected.queue = queue;
      if (cause && state === 'degraded') byCause.set(cause, affected);
    }
    for (const group of own) {
      addCause('harm', group);
      if (!byCause.has(group.key)) affect('harm', { error: group.title, cause: group.key }, group.queue).queue = queue;
    }
  }
  for (const group of failing) addCause('harm', group);
  for (const group of open) addCause('open', group);
  for (const queue of flagged) affect('attention', { condition: queue.attention![0] }, queue.queue).queue = queue;
  for (const group of acknowledged) addCause('acknowledged', group);

  const hasIncident = (problem: Problem) => Number(incidentsIn(problem).length > 0);
  return [...problems.values()].sort((a, b) => hasIncident(b) - hasIncident(a));
}
