/** `kv admin require-tls`: ends the transition to TLS, and waits until the secrets are renewed. */

import { type Context, ExitCode, printOutcome } from "../framework/command.ts";
import { isOutage } from "../../core/client/master_calls.ts";
import { KvError } from "../../core/platform/errors.ts";
import { systemClock } from "../../core/platform/system.ts";
import { tlsStageOf } from "../../core/ring/tls.ts";

/** With `kv server --peers`, the wait includes a restart of all ZooKeeper servers. */
const WAIT_MS = 120_000;
const POLL_MS = 250;

export async function requireTls(context: Context): Promise<number> {
  if (context.config.tls === "off") {
    throw new KvError("invalid", "this needs TLS: set KV_TLS to the directory of the server certificate");
  }
  const { admin } = await context.connect();
  let ring = await admin.requireTls();
  const untilMs = systemClock.monotonicMs() + WAIT_MS;
  while (tlsStageOf(ring) === "ending") {
    if (systemClock.monotonicMs() > untilMs || context.io.signal?.aborted) {
      const what = "the transition to TLS has ended, but the secrets are not renewed yet";
      throw new KvError("outcome-unknown", `${what}. The cluster goes on with that: see kv status`);
    }
    await systemClock.sleep(POLL_MS);
    ring = await admin.latestRing().catch((error) => isOutage(error) ? ring : Promise.reject(error));
  }
  const stage = tlsStageOf(ring);
  const text = stage === "only"
    ? "the cluster accepts only TLS\n"
    : "the servers require TLS, and have renewed their secrets. Redis clients may connect without TLS " +
      "until you restart the servers without --tls-transition\n";
  printOutcome(context, { tls: stage }, text);
  return ExitCode.done;
}
