import { COMMANDS } from "../../../core/keyspace/native/table.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";
import type { Waiter, WriteRequest } from "../../../core/replication/write.ts";
import { fnv1a32Binary } from "../../../core/ring/keys.ts";
import type { Clock } from "../../../core/platform/ports.ts";
import { SlotClocks } from "../../../core/replication/slot_clocks.ts";
import type { GrantedLeases } from "../../../core/replication/owner_lease.ts";
import type { OwnerParts } from "../../../core/replication/slot_owner.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { seeded } from "../fixtures/random.ts";

/** This process has granted no leases. */
export const NO_LEASES: GrantedLeases = {
  lapses: 0,
  promiseMs: 600,
  notBeforeMs: () => 0,
  isConfirmed: () => true,
  entitle: () => {},
  release: () => {},
};

/** Slot clocks that keep their offsets on this disk. */
export function clocksOn(clock: Clock, disk = new SimDisk(clock, seeded(1)), log = () => {}): SlotClocks {
  disk.makeDirectory("/data");
  return new SlotClocks({ clock, disk, log, directory: "/data", msn: 13 });
}

/** Ignores the owner's events. */
export function unheard(clock: Clock): Pick<OwnerParts, "began" | "committed" | "clocks"> {
  return { began: () => {}, committed: () => false, clocks: clocksOn(clock) };
}

/** A put of the key "k", with what the caller changes. */
export function put(sequence: number, fields: Partial<WriteRequest> = {}): WriteRequest {
  const plain = {
    command: COMMANDS.put,
    key: "k",
    hash: fnv1a32Binary("k"),
    value: bytesFromBinary("v"),
  } as const;
  const id = {
    clientId: "0123456789abcdef",
    sequence,
    lowestUnfinished: 1,
    retry: false,
    condition: undefined,
    ttlMs: 0,
  };
  return { ...plain, ...id, ...fields };
}

/** Collects "outcome version" or the error's code. */
export function collect(answers: string[]): Waiter {
  return {
    done: (outcome, version) => answers.push(`${outcome} ${version}`),
    failed: (error) => answers.push(error.code),
  };
}
