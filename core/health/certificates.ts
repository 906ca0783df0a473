/** The servers whose certificates this client refuses for their dates. They cannot report that themselves. */

import { degraded, type Finding } from "./finding.ts";
import type { ServerStatus } from "../client/api.ts";
import { UnreachableError } from "../platform/errors.ts";
import { TROUBLE_TYPES } from "../platform/trouble_types.ts";

/** What is wrong with the dates of the server's certificate, such as "its certificate has expired on ...". */
export function wrongDateOf(error: ServerStatus["error"]): string | undefined {
  const absence = error instanceof UnreachableError ? error.absence : undefined;
  return /^its certificate (has expired|is not valid)/.test(absence ?? "") ? absence : undefined;
}

export function outdatedCertificates(servers: readonly ServerStatus[]): Finding[] {
  const refused = servers.filter(({ error }) => wrongDateOf(error) !== undefined);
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
