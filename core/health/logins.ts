/** What the status says about logins: a server that refuses this command, and ports that a password does not guard yet. */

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

/** A note if the cluster needs a login, but still admits callers without one for the sake of its older servers. */
export function leftOpenNotes(servers: readonly ServerStatus[]): string[] {
  const open = servers.map(({ reply }) => reply?.leftOpen).find((each) => each !== undefined);
  if (open === undefined) return [];
  return [
    `Warning: anybody who reaches ${open} has all rights without the password, because servers of 0.9 cannot log in there. ` +
    "That ends at ring level 10: upgrade all servers.",
  ];
}
