// Loads data and keeps it current. Components render the resulting state and hold no copy of it.
import { useEffect, useRef, useState } from 'react';
import { ApiError, type Task } from '../api/client';
import { now } from '../lib/format';

export type Resource<T> =
  | { status: 'loading'; progress?: string; data?: T } // `data` is a partial result
  | { status: 'ready'; data: T; loadedAt: number; isSnapshot: boolean } // a snapshot is too expensive to refresh on a timer
  | { status: 'stale'; data: T; loadedAt: number; error: Error }
  | { status: 'error'; data?: never; error: Error }
  | { status: 'signed-out'; data?: never }
  | { status: 'cancelled'; data?: never };

export interface LoadTask<T> extends Task {
  partial(data: T): void;
}

export const REFRESH_MS = 5000;
const EXPENSIVE_MS = 2000;

/** Reloads every resource that has a refresh interval. */
export const refresh = () => void dispatchEvent(new Event('refresh'));

function afterFailure<T>(previous: Resource<T>, error: Error): Resource<T> {
  const status = error instanceof ApiError ? error.status : 0;
  if (status === 401) return { status: 'signed-out' };
  const isTransient = status === 0 || status === 429 || status >= 500;
  return isTransient && 'loadedAt' in previous ? { ...previous, status: 'stale', error } : { status: 'error', error };
}

type Loader<T> = (task: LoadTask<T>) => Promise<T>;
type Interval<T> = (data?: T) => number;

/** Publishes each state of a resource until the returned function is called. */
function watch<T>(load: Loader<T>, interval: Interval<T> | undefined, publish: (state: Resource<T>) => void) {
  let state: Resource<T> = { status: 'loading' };
  let controller = new AbortController();
  let timer = 0;

  async function run() {
    clearTimeout(timer);
    controller.abort();
    controller = new AbortController();
    const { signal } = controller;
    const set = (next: Resource<T>) => signal.aborted || publish((state = next));
    const startedAt = performance.now();
    let isScan = false;
    if (state.status === 'ready' && state.isSnapshot) set({ status: 'loading' });
    try {
      const data = await load({
        signal,
        partial: (data) => state.status === 'loading' && set({ ...state, data }),
        progress(progress) {
          isScan = true;
          if (state.status === 'loading') set({ ...state, progress });
        },
      });
      const isSnapshot = isScan && performance.now() - startedAt > EXPENSIVE_MS;
      set({ status: 'ready', data, loadedAt: now(), isSnapshot });
      if (isSnapshot) return;
    } catch (error) {
      set(afterFailure(state, error as Error));
    }
    // Browsers hold animation frames while a tab is hidden, so it stops polling and catches up when shown.
    if (interval && !signal.aborted && state.status !== 'signed-out')
      timer = setTimeout(() => requestAnimationFrame(() => signal.aborted || run()), interval(state.data));
  }

  publish(state);
  void run();
  if (interval) addEventListener('refresh', run);
  return () => {
    removeEventListener('refresh', run);
    clearTimeout(timer);
    controller.abort();
  };
}

/** `key` identifies everything that `load` depends on. Without `interval`, the resource loads once per key. */
export function useResource<T>(key: string, load: Loader<T>, interval?: Interval<T>): Resource<T> & { cancel(): void } {
  const [latest, setLatest] = useState<{ key: string; state: Resource<T> }>();
  const stop = useRef(() => {});
  // eslint-disable-next-line react-hooks/exhaustive-deps -- `key` stands for the functions' inputs
  useEffect(() => (stop.current = watch(load, interval, (state) => setLatest({ key, state }))), [key]);

  function cancel() {
    stop.current();
    setLatest({ key, state: { status: 'cancelled' } });
  }
  return { ...(latest?.key === key ? latest.state : { status: 'loading' }), cancel };
}
