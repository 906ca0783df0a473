/** Lets a benchmark stop its servers when it is interrupted. */

/** Rejects at SIGINT or SIGTERM, which then no longer end the process. Race it against the work. */
export function interruption(): Promise<never> {
  const { promise, reject } = Promise.withResolvers<never>();
  promise.catch(() => {});
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, () => reject(new Error(`ended by ${signal}`)));
  }
  return promise;
}
