// SIGTERM and SIGINT. Any listener disables their default action, on which a web server without its own listener relies to exit.
const STOP_SIGNALS = ['SIGTERM', 'SIGINT'] as const;
const CLEANUP_MS = 5_000; // the application's time to close its servers after the last worker has stopped

const workers = new Set<() => void>();
let intercepted: NodeJS.Signals | undefined;

function dispatch(signal: NodeJS.Signals): void {
  if (process.listenerCount(signal) === 1) intercepted = signal;
  for (const onSignal of workers) onSignal();
}

function raiseIfServing(signal: NodeJS.Signals): void {
  if (workers.size === 0 && process.getActiveResourcesInfo().includes('TCPServerWrap')) process.kill(process.pid, signal);
}

/** Calls `onSignal` for each signal, until the returned function is called. */
export function listen(onSignal: () => void): () => void {
  // Being first, `dispatch` also counts the listeners that were added with `once`.
  if (workers.size === 0) for (const signal of STOP_SIGNALS) process.prependListener(signal, dispatch);
  workers.add(onSignal);
  return () => {
    workers.delete(onSignal);
    if (workers.size > 0) return;
    for (const signal of STOP_SIGNALS) process.off(signal, dispatch);
    if (intercepted) setTimeout(raiseIfServing, CLEANUP_MS, intercepted).unref();
    intercepted = undefined;
  };
}
