/** What passes between a node and the run of a large unit. All of it is plain data, which a thread can be sent. */

import type { UserRights } from "../../acl/rights.ts";
import type { Refusal } from "../../keyspace/context.ts";
import type { RunnableUnit } from "../batch.ts";
import type { Ending, LargeUnit, Output, Query } from "./port.ts";

/** The input of a large unit's run. Together with the responses to its requests, it fully determines the run. */
export interface Task extends Omit<LargeUnit, "request" | "caller" | "mayBeBrief"> {
  readonly requestBytes: number;
  /** The user whose rights apply, or undefined for an admin. */
  readonly rights: Pick<UserRights, "user" | "use"> | undefined;
  readonly nowMs: number;
  /** The seed of the run's random numbers: 16 random bytes. */
  readonly seed: Uint8Array;
  readonly fuelMax: number;
  readonly memoryBytesMax: number;
  /**
   * The memory budget of the process, and what is reserved for the run at first. It is undefined without a memory
   * guard.
   */
  readonly memory?: { readonly budgetBytes: number; readonly grantedBytes: number } | undefined;
}

/** The requests that a large run can make of its node. Each call blocks the run until the response arrives. */
export interface Requests {
  /** Returns the next bytes of the unit's encoded request. */
  upload(): Uint8Array;
  /**
   * Requests rows from the owners of slots, and returns their encoded answers. `sentMs` and `atMs` are the node's wall
   * clock before and after the round trip.
   */
  query(queries: readonly Query[]): { answers: Uint8Array[]; sentMs: number; atMs: number };
  subscribers(channel: string, isSharded: boolean): number;
  wants(kind: string): boolean;
  /**
   * Asks the node to raise the run's memory reservation to `wantedBytes`, or at least to `neededBytes`. Returns the
   * reservation's size, which is unchanged if the budget has no room. With `mayWait` the node waits briefly for room.
   */
  memory(neededBytes: number, wantedBytes: number, mayWait: boolean): number;
}

export type Ask = <K extends keyof Requests>(
  name: K,
  ...args: Parameters<Requests[K]>
) => ReturnType<Requests[K]>;

/** A function that decodes a unit from its encoded request. */
export type Parse = (request: Uint8Array) => RunnableUnit;

export type Conclusion =
  | Exclude<Ending, { kind: "refused" }>
  | {
    readonly kind: "refused";
    readonly code: Refusal["code"];
    readonly message: string;
    readonly reason?: Refusal["reason"];
    readonly stack?: string;
  };

/** A message from the node to a worker's run. A run that is busy ends at any message that it has not asked for. */
export type ToRun =
  | { readonly kind: "run"; readonly id: number; readonly task: Task }
  | { readonly kind: "response"; readonly value: unknown }
  | { readonly kind: "next" | "drop" };

export type FromRun =
  & { readonly id: number }
  & (
    | { readonly kind: "request"; readonly name: keyof Requests; readonly args: readonly unknown[] }
    | { readonly kind: "concluded"; readonly conclusion: Conclusion }
    /** The run has ended for a missing library, which is loaded now. The node must start the run again. */
    | { readonly kind: "loaded" }
    | { readonly kind: "output"; readonly output: Output | undefined }
  );
