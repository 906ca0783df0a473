/** Work that may be paused. A command with a long loop is a generator, and yields wherever it may be paused. */

/**
 * Pausable work with a result of type `T`. A yield is cheap: the caller decides at which ones the event loop turns, and
 * may abandon the work at any. Outside a command, `Pacer.run` runs such work.
 */
export type Steps<T> = Generator<void, T, void>;

/** Tells steps from a plain result, which has no member `next`. On bytes, the operator `in` would be very slow. */
export function isSteps<T>(result: T | Steps<T>): result is Steps<T> {
  return typeof result === "object" && result !== null && (result as Partial<Steps<T>>).next !== undefined;
}

/** Runs the steps to their end without a pause, and returns the result. A plain result is returned as it is. */
export function finished<T>(result: T | Steps<T>): T {
  if (!isSteps(result)) return result;
  for (;;) {
    const step = result.next();
    if (step.done) return step.value;
  }
}

/**
 * Lets a generator wait for a result that may take steps, with `yield*`. The loops over the keys of MGET and the
 * commands of MULTI ask {@link isSteps} instead, which saves a generator for each.
 */
export function* asSteps<T>(result: T | Steps<T>): Steps<T> {
  return isSteps(result) ? yield* result : result;
}

/** Applies `next` to a result. Both may take steps. It makes a generator only if `result` is one. */
export function andThen<T, R>(result: T | Steps<T>, next: (value: T) => R | Steps<R>): R | Steps<R> {
  return isSteps(result) ? stepsThen(result, next) : next(result);
}

/**
 * Runs the steps, and applies `next` to their result. It is not a closure, since V8 is slow to make a generator
 * function.
 */
function* stepsThen<T, R>(steps: Steps<T>, next: (value: T) => R | Steps<R>): Steps<R> {
  return yield* asSteps(next(yield* steps));
}

/** Collects the items into an array, one per step. */
export function* collected<T>(items: Iterable<T>): Steps<T[]> {
  const all: T[] = [];
  for (const item of items) {
    all.push(item);
    yield;
  }
  return all;
}
