/** An event that happens once. It is much cheaper than an AbortController, which it creates only if `signal` is read. */
export class Latch {
  readonly listeners = new Set<() => void>();
  #isSet = false;
  #controller: AbortController | undefined;

  get isSet(): boolean {
    return this.#isSet;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#isSet) this.#controller.abort();
    return this.#controller.signal;
  }

  set(): void {
    if (this.#isSet) return;
    this.#isSet = true;
    this.#controller?.abort();
    for (const listener of this.listeners) listener();
  }
}

/** Waits for the time to pass, or until one of the latches is set. */
export function pauseUntilAny(ms: number, latches: Latch[]): Promise<void> {
  if (latches.some((latch) => latch.isSet)) return Promise.resolve();
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      for (const latch of latches) latch.listeners.delete(end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    for (const latch of latches) latch.listeners.add(end);
  });
}
