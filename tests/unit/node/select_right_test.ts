/** Native reads and writes outside database 0 take the right to select that database. */

import { assertEquals } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { userWith } from "../../../core/acl/rules.ts";
import { Lists } from "../../../core/node/listing.ts";
import { OperateStream } from "../../../core/node/native/operate_stream.ts";
import { WatchView } from "../../../core/node/watch_view.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Caller } from "../../../core/platform/ports.ts";
import { errorFromDetail } from "../../../core/rpc/errors.ts";
import { BrowseRequest, DescribeRequest } from "../../../proto/gen/kv/v1/databases.ts";
import {
  ListRequest,
  Operation,
  OperationBatch,
  OperationKind,
  type ReplyBatch,
  WatchRequest,
} from "../../../proto/gen/kv/v1/kv.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { bytesOf } from "../fixtures/bytes.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { messageWith } from "../rpc/messages.ts";
import { openOn } from "../storage/world.ts";

const key = bytesOf("k");
const CALL = { timeLeftMs: () => Infinity };
const NOT_HERE = new KvError("wrong-owner", "another node owns it");

function refuse(): never {
  throw NOT_HERE;
}

/** Sends one operation to a node that owns no slot, and rejects with its error. */
function operate(kind: OperationKind, db: number, caller: Caller): Promise<never> {
  return new Promise((_, reject) => {
    const send = ({ replies }: ReplyBatch) => {
      reject(errorFromDetail(replies[0]!.error!));
      return true;
    };
    const outgoing = { send, end() {}, cancel() {}, pause() {}, resume() {} };
    const executor = { read: refuse, write: refuse, transact: refuse, session: refuse };
    const operations = [messageWith(Operation, { kind, key, db })];
    new OperateStream(executor, new TestClock(), outgoing, undefined, caller)
      .message(messageWith(OperationBatch, { operations }));
  });
}

Deno.test("every native call outside database 0 takes the right to select that database", async () => {
  const engine = await openOn(new SimDisk(new TestClock(), seeded(7)));
  const lists = new Lists(
    engine,
    { owned: [], ownerAt: refuse },
    { msn: 1, hash: "fnv1a32" },
    () => undefined,
  );
  const calls: Record<string, (db: number, caller: Caller) => unknown> = {
    get: (db, caller) => operate(OperationKind.GET, db, caller),
    put: (db, caller) => operate(OperationKind.PUT, db, caller),
    transaction: (db, caller) => operate(OperationKind.READ_TRANSACTION, db, caller),
    list: (db, caller) => lists.list(messageWith(ListRequest, { db }), caller, CALL),
    count: (db, caller) => lists.count(messageWith(ListRequest, { db }), caller, CALL),
    browse: (db, caller) => lists.browse(messageWith(BrowseRequest, { db }), caller, CALL),
    describe: (db, caller) => lists.describe(messageWith(DescribeRequest, { db, key }), caller, CALL),
    watch: (db, caller) =>
      new WatchView(
        { engine } as ConstructorParameters<typeof WatchView>[0],
        caller,
        messageWith(WatchRequest, { db }),
      ),
  };
  for (const [name, call] of Object.entries(calls)) {
    const forbidden = (...rules: string[]) => {
      const caller = new UserRights(userWith("ann", ["on", "~*", "+@all", ...rules]));
      const isForbidden = (error: unknown) => error instanceof KvError && error.code === "forbidden";
      return Promise.all([0, 1, 2].map((db) => Promise.try(call, db, caller).then(() => false, isForbidden)));
    };
    assertEquals(await forbidden(), [false, false, false], name);
    assertEquals(await forbidden("-select"), [false, true, true], name);
    assertEquals(await forbidden("-select", "+select|2"), [false, true, false], name);
  }
});
