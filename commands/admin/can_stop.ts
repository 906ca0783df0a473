/** `kv admin can-stop`: asks whether the cluster would go on without a server, a host or a zone. */

import { type Context, ExitCode, printResult } from "../framework/command.ts";
import { type ClusterView, memberNamed, viewOf } from "../../core/health/cluster_view.ts";
import {
  reasonsAgainstMasterStop,
  reasonsAgainstStop,
  reasonsAgainstZoneStop,
} from "../../core/health/survival.ts";
import { zoneNamed } from "../../core/health/zones.ts";

/**
 * Prints `yes` and exits with 0 if the server may stop. Otherwise it prints `no` with the reasons, and exits with 1.
 */
export async function canStop(context: Context): Promise<number> {
  const view = await viewOf(await context.connect());
  const { address, reasons } = obstaclesToStop(view, context.args[0]!);
  const may = reasons.length === 0;
  const text = may ? `yes: ${address} may stop\n` : reasons.map((reason) => `no: ${reason}\n`).join("");
  printResult(context, { address, canStop: may, reasons }, text);
  return may ? ExitCode.done : ExitCode.notFound;
}

function obstaclesToStop(view: ClusterView, name: string): { address: string; reasons: string[] } {
  const zone = zoneNamed(view.ring, name);
  if (zone !== undefined) return { address: name, reasons: reasonsAgainstZoneStop(view, zone) };
  const address = name.startsWith(":") ? `127.0.0.1${name}` : name;
  // The master of a machine stops only together with its node.
  const machine = view.servers.find(({ reply }) => reply?.launch?.master === address);
  if (machine === undefined && view.masters.some((each) => each.address === address)) {
    return { address, reasons: reasonsAgainstMasterStop(view, address) };
  }
  const member = memberNamed(view.ring, machine?.address ?? name);
  return { address: member.address, reasons: reasonsAgainstStop(view, member.ref) };
}
