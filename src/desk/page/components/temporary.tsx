// Hides the queues that clients create for their own control messages and replies.
import { count } from '../lib/format';
import { useQuery, withQuery } from '../state/route';

/** Celery's event and remote-control queues, and the names that an AMQP server generates. */
const TEMPORARY = /(?:^|\/)(?:celeryev\.|amq\.gen-)|\.pidbox$/;

export const isTemporary = (queue?: string | null) => TEMPORARY.test(queue ?? '');

/** Returns the rows to show, and a link to the others. */
export function useWithoutTemporary<Row>(rows: Row[], isHidden: (row: Row) => boolean) {
  const { temporary, queue, name } = useQuery();
  const shown = temporary || queue || name ? rows : rows.filter((row) => !isHidden(row));
  const link = shown.length < rows.length && (
    <a href={withQuery({ temporary: 'yes' })}>Show {count(rows.length - shown.length, 'more row')} for temporary queues</a>
  );
  return [shown, link] as const;
}
