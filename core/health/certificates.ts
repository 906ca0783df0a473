/** The servers whose certificates this client refuses for their dates. They cannot report that themselves. */

import { degraded, type Finding } from "./finding.ts";
import type { ServerStatus } from "../client/api.ts";
import { UnreachableError } from "../platform/errors.ts";
import { TROUBLE_TYPES } from "../platform/trouble_types.ts";
import { areMachines } from "./cluster_view.ts";

/** What is wrong with the dates of the server's certificate, such as "its certificate has expired on ...". */
export function wrongDateOf(error: ServerStatus["error"]): string | undefined {
  const absence = error instanceof UnreachableError ? error.absence : undefined;
  return /^its certificate (has expired|is not valid)/.test(absence ?? "") ? absence : undefined;
}

export function outdatedCertificates(servers: readonly ServerStatus[]): Finding[] {
  const all = servers.filter(({ error }) => wrongDateOf(error) !== undefined);
  // A machine goes by its node.
  const nodes = all.filter(({ node, standby }) => node !== undefined || standby);
  const refused = areMachines(servers) && nodes.length > 0 ? nodes : all;
  return Array.from(Map.groupBy(refused, ({ error }) => wrongDateOf(error)!), ([problem, group]) => {
    const addresses = group.map(({ address }) => address).toSorted().join(" and ");
    const todo = problem.includes("has expired")
      ? `${
        TROUBLE_TYPES["certificate-expired"].todo
      }. If that date has not come yet, correct this machine's clock`
      : "correct the clock of this machine, or of the one that has issued the certificate";
    return degraded(`no client can connect to ${addresses}: ${problem}`, todo);
  });
}

/**
 * Replaces the advice of a finding about a server whose certificate is refused. That server runs and has its data, although
 * the other servers take it for lost.
 */
export function unlessOutdated(finding: Finding, servers: readonly ServerStatus[]): Finding {
  const words = finding.what.split(/[:;,.]?(?: |$)/);
  const isAbout = servers.some(({ address, error }) =>
    wrongDateOf(error) !== undefined && words.includes(address)
  );
  return isAbout
    ? { ...finding, todo: "first see to the certificates, which may be the only cause" }
    : finding;
}
