/** Reads and writes at a node outside database 0 take the right to select that database. */

import { assertEquals, assertMatch } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { userWith } from "../../../core/acl/rules.ts";
import { Databases } from "../../../core/node/databases.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { bindFill } from "../../../core/node/fill.ts";
import { Lists } from "../../../core/node/listing.ts";
import { OperateStream } from "../../../core/node/native/operate_stream.ts";
import { WatchView } from "../../../core/node/watch_view.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Caller, Services } from "../../../core/platform/ports.ts";
import { errorFromDetail } from "../../../core/rpc/errors.ts";
import type { Transactions } from "../../../core/txn/transactions.ts";
import {
  BrowseRequest,
  DescribeRequest,
  FillRequest,
  ScanRequest,
} from "../../../proto/gen/kv/v1/databases.ts";
import {
  ListRequest,
  Operation,
  OperationBatch,
  OperationKind,
  type ReplyBatch,
  WatchRequest,
} from "../../../proto/gen/kv/v1/kv.ts";
import type { Machine } from "../../sim/machine.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { bytesOf } from "../fixtures/bytes.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { localRouter } from "../router/local.ts";
import { world } from "../router/world.ts";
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

/** Sends one row to a node that owns no slot. */
function fill(space: number, caller: Caller): Promise<unknown> {
  const request = messageWith(FillRequest, { rows: [{ space, key, value: key, ttlMs: 0 }] });
  return new Promise((resolve) => {
    const unary = (_: unknown, handle: (...what: unknown[]) => unknown) =>
      resolve(handle(request, caller, CALL));
    const transactions = { run: refuse } as unknown as Transactions;
    bindFill({ unary } as unknown as Services, transactions, new TestClock(), { msn: 1, hash: "fnv1a32" });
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
  const databases = new Databases(engine, { ownerAt: refuse, clocks: { now: () => 0 } }, () => undefined);
  const calls: Record<string, (db: number, caller: Caller) => unknown> = {
    get: (db, caller) => operate(OperationKind.GET, db, caller),
    put: (db, caller) => operate(OperationKind.PUT, db, caller),
    transaction: (db, caller) => operate(OperationKind.READ_TRANSACTION, db, caller),
    list: (db, caller) => lists.list(messageWith(ListRequest, { db }), caller, CALL),
    count: (db, caller) => lists.count(messageWith(ListRequest, { db }), caller, CALL),
    browse: (db, caller) => lists.browse(messageWith(BrowseRequest, { db }), caller, CALL),
    describe: (db, caller) => lists.describe(messageWith(DescribeRequest, { db, key }), caller, CALL),
    scan: (db, caller) =>
      databases.scan(messageWith(ScanRequest, { db, slots: [0], count: 1 }), caller, CALL),
    fill,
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

Deno.test("Redis commands take that right too, unless a trusted front end sends them", async () => {
  const base = await world({ msn: 1 });
  const node = base.stage.ownerOf("k") as Machine<DataNode>;
  const ann = userWith("ann", ["on", "~*", "+@all", "-select", "+select|2"]);
  for (const use of ["redis", "front-end"] as const) {
    const { router, senderOn } = localRouter(base, node, new UserRights(ann, use));
    const sender = senderOn(base.connect(router).lane);
    const send = (...what: Parameters<typeof sender>) => base.run(sender(...what));
    const orRefused = (reply: RegExp) => use === "redis" ? /^NOPERM .* may not use database 1/ : reply;
    assertEquals(await send("set k 2", { db: 2 }), "OK");
    assertMatch(await send("set k 1", { db: 1 }), orRefused(/^OK$/));
    assertMatch(await send("get k", { db: 1 }), orRefused(/^1$/));
    assertMatch(await send("append k 1", { db: 1, isLarge: true }), orRefused(/^2$/));
    const watched = [{ db: 1, key, position: 0 }];
    assertMatch(await send("get k; get k", { watched }), orRefused(/^aborted$/));
    assertMatch(await send("select 1; get k"), /^NOPERM/);
    // As in Redis, this needs no right to the other database.
    assertEquals(await send("copy k k db 3 replace", { db: 2 }), "1");
  }
});
