/** A queue for asynchronous tasks that must not overlap. */

/** Runs tasks one at a time, in the order of the calls. A task that fails does not stop the next. */
export class Serial {
  /** Resolves when the last task has ended. It never rejects. */
  #last: Promise<unknown> = Promise.resolve();

  run<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#last.then(task);
    this.#last = result.catch(() => {});
    return result;
  }

  /** Resolves when all tasks so far have ended. */
  ended(): Promise<unknown> {
    return this.#last;
  }
}
