// `error:` matches the whole class, so a name without its package finds nothing.
import { get, optional } from '../api/client';
import { term } from '../lib/filter';
import { useResource } from '../state/resource';
import { useQuery, withQuery } from '../state/route';
import { Notice } from './basics';

const CLASS_TERM = /(?<=^|[\s(])error:([\w.$]+)(?=$|[\s)])/;

/** For a search without results: links to the same search with the class that was probably meant. */
export function ClassHint() {
  const { q = '' } = useQuery();
  const name = CLASS_TERM.exec(q)?.[1];
  const { data: groups = [] } = useResource(
    name ?? '',
    async () => (name ? await optional(get('/groups', { q: `error:*${name}`, sort: 'count', retrying: true })) : null)?.groups,
  );
  const meant = groups.at(0)?.error_class;
  if (!meant || groups.some((group) => group.error_class === name)) return null;
  const corrected = term('error', meant);
  return (
    <Notice>
      <code>error:</code> matches the whole class. Did you mean{' '}
      <a href={withQuery({ q: q.replace(CLASS_TERM, () => corrected), after: null })}>{corrected}</a>?
    </Notice>
  );
}
