/** The advice for a server that runs, but has another password than this command, or disagrees with it about TLS. */

import { Pods } from "./pods.ts";
import type { ServerStatus } from "../client/api.ts";
import { UnreachableError } from "../platform/errors.ts";

export function loginAdvice(servers: readonly ServerStatus[], error: ServerStatus["error"]): string {
  const pods = Pods.of(servers);
  if (!(error instanceof UnreachableError)) {
    return pods?.otherPassword ??
      "give that server the password and the certificate authority that the others have";
  }
  if (
    servers.some(({ reply }) => reply?.tls === "transition") && lacksTls(error)
  ) {
    return "TLS is being turned on. To reach the servers that lack it, run kv status --tls-transition yes";
  }
  const same = "give that server the certificate authority that the others have, or none if they have no TLS";
  return pods === undefined
    ? `${same}. To turn TLS on in a running cluster, restart each server with --tls-transition yes as well`
    : `${same}. To turn TLS on in a running cluster, run ${pods.helm("tlsTransition=true")}`;
}

/** Whether the error says that the server has answered this command's handshake without TLS. */
export function lacksTls(error: ServerStatus["error"]): boolean {
  return error instanceof UnreachableError && error.absence?.includes("does not use TLS") === true;
}
