import { createContext, useContext } from 'react';
import type { Reply } from '../api/types';

export const SessionContext = createContext<Reply<'/session'> | null>(null);
export const useSession = () => useContext(SessionContext)!;

const patternToRegExp = (pattern: string) => new RegExp(`^${pattern.replace(/[$()+.?[\\\]^{|}]/g, '\\$&').replace(/\*+/g, '.*')}$`, 's');

/** Returns a test for the queues whose messages may be read. Only with single sign-on can that differ between the listed queues. */
export function readableBy({ readable_queues: patterns = ['*'] }: Reply<'/session'>) {
  const expressions = patterns.map(patternToRegExp);
  return (queue: string) => expressions.some((expression) => expression.test(queue));
}
