/** Lets a benchmark stop its servers when it is interrupted, or when a step hangs. */

/** Rejects at SIGINT or SIGTERM, which then no longer end the process. Race it against the work. */
export function interruption(): Promise<never> {
  const { promise, reject } = Promise.withResolvers<never>();
  promise.catch(() => {});
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, () => reject(new Error(`ended by ${signal}`)));
  }
  return promise;
}

/** Rejects if the work takes longer. */
export function within<T>(limitMs: number, work: Promise<T>): Promise<T> {
  const { promise: late, reject } = Promise.withResolvers<never>();
  const alarm = setTimeout(() => reject(new Error(`not done within ${limitMs / 1000} s`)), limitMs);
  return Promise.race([work, late]).finally(() => clearTimeout(alarm));
}
