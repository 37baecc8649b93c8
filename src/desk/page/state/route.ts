// The URL fragment holds the whole view, including an open dialog: #/SCREEN/ID?QUERY.
import { createContext, useContext, useSyncExternalStore } from 'react';
import type { Params } from '../api/client';

export interface Route {
  screen: string;
  id: string;
  query: Record<string, string | undefined>;
}

/** Clears the parameters that belong to a dialog. */
export const NO_DIALOG = { do: undefined, pick: undefined, id: undefined };

function decode(segment: string) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

function parse(hash: string): Route {
  const [path, ...query] = hash.slice(2).split('?');
  const [screen, ...id] = path.split('/');
  return { screen, id: decode(id.join('/')), query: Object.fromEntries(new URLSearchParams(query.join('?'))) };
}

export function href(screen: string, id: string | number = '', query: Params = {}) {
  const search = String(
    new URLSearchParams(Object.entries(query).flatMap(([name, value]) => (value == null || value === '' ? [] : [[name, String(value)]]))),
  );
  const segment = encodeURIComponent(id).replaceAll('%3A', ':');
  return `#/${screen}${segment && `/${segment}`}${search && `?${search}`}`;
}

/** The current URL with some parameters changed. */
export function withQuery(changes: Params) {
  const { screen, id, query } = parse(location.hash);
  return href(screen, id, { ...query, ...changes });
}

export const navigate = (url: string) => location.assign(url);
export const closeDialog = () => location.replace(withQuery(NO_DIALOG));

function subscribe(notify: () => void) {
  addEventListener('hashchange', notify);
  return () => removeEventListener('hashchange', notify);
}

export const useLocation = () => parse(useSyncExternalStore(subscribe, () => location.hash));

export const QueryContext = createContext<Route['query']>({});
/** The parameters that belong to the data on screen. */
export const useQuery = () => useContext(QueryContext);
