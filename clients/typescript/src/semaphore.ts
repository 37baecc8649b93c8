interface Waiter {
  resume: () => void;
  next?: Waiter;
}

/** Grants permits in order of arrival. The waiters form a list, because `shift` takes linear time on a large array. */
export class Semaphore {
  #free: number;
  #first: Waiter | undefined;
  #last: Waiter | undefined;

  constructor(permits: number) {
    this.#free = permits;
  }

  /** Returns a promise only if the caller must wait. */
  acquire(): Promise<void> | undefined {
    if (this.#free-- > 0) return undefined;
    return new Promise((resume) => {
      const waiter = { resume };
      if (this.#first && this.#last) this.#last.next = waiter;
      else this.#first = waiter;
      this.#last = waiter;
    });
  }

  release(): void {
    this.#free++;
    this.#first?.resume();
    this.#first = this.#first?.next;
  }
}
