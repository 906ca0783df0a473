/** What the servers themselves find wrong: see `core/platform/troubles.ts`. */

import { areMachines, startedAs } from "./cluster_view.ts";
import type { Finding } from "./finding.ts";
import type { ServerStatus } from "../client/api.ts";
import type { TroubleName } from "../platform/trouble_types.ts";
import type { StatusReply, TroubleStatus } from "../../proto/gen/kv/v1/kv.ts";

/** A trouble, and the servers that report it with the same cause. */
interface Shared {
  readonly trouble: TroubleStatus;
  readonly servers: readonly ServerStatus[];
  /** The trouble's text, with the names of these servers. */
  readonly what: string;
}

export interface TroubleFinding extends Finding, Pick<TroubleStatus, "kind" | "cause"> {
  /** Whether it is worth naming only if nothing else is wrong. */
  readonly isSymptom: boolean;
}

/** The troubles that count for the verdict. */
export function troubleFindings(all: readonly ServerStatus[]): TroubleFinding[] {
  return sharedTroubles(all).filter(({ trouble }) => trouble.weight !== "note").map((shared) => {
    const { trouble: { kind, weight, cause, todo }, servers, what } = shared;
    const owned = servers.flatMap(({ reply }) => reply?.slots ?? []).map(({ slot }) => slot);
    const slots = weight === "unavailable" ? [...new Set(owned)].sort((a, b) => a - b) : [];
    const state = slots.length > 0 ? "unavailable" : "degraded";
    return { kind, state, what, todo, slots, cause, isSymptom: weight === "symptom" };
  });
}

export function troubleNotes(servers: readonly ServerStatus[]): string[] {
  return sharedTroubles(servers).filter(({ trouble }) => trouble.weight === "note")
    .map(({ what, trouble }) => `${capitalized(what)}. ${capitalized(trouble.todo)}.`);
}

/** The server's report of this trouble, if it has it. */
export function troubleAt(reply: StatusReply | undefined, name: TroubleName): TroubleStatus | undefined {
  return reply?.troubles?.all.find((each) => each.name === name);
}

function sharedTroubles(all: readonly ServerStatus[]): Shared[] {
  // The master of a machine is in the process of its node, and has the same troubles.
  const reporters = areMachines(all) ? all.filter(({ reply }) => reply?.node !== undefined) : all;
  const reports = reporters.flatMap((server) =>
    (server.reply?.troubles?.all ?? []).map((trouble) => ({ trouble, server }))
  );
  const groups = Map.groupBy(reports, ({ trouble }) => `${trouble.name} ${trouble.cause}`);
  return Array.from(groups.values(), (group) => {
    const { trouble } = group[0]!;
    const servers = group.map(({ server }) => server);
    const place = startedAs(all) === "up"
      ? "in kv up"
      : `at ${servers.map(({ address }) => address).toSorted().join(" and ")}`;
    return { trouble, servers, what: `${place}, ${trouble.what}: ${trouble.cause}` };
  });
}

function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
