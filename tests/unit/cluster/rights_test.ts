/**
 * Property: no field of any call of the service KV gets a user past their rights.
 * It needs a process of its own, since it changes the simulated transport for good.
 */

import { assert, assertEquals } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import type { Caller, Method, Services } from "../../../core/platform/ports.ts";
import { kv } from "../../../core/rpc/messages.ts";
import {
  KeyCondition,
  Operation,
  OperationKind,
  TxnRequest,
  TxnWrite,
  WatchPlace,
} from "../../../proto/gen/kv/v1/kv.ts";
import { KeyAccess } from "../../../proto/gen/kv/v1/ring.ts";
import type { SeededRandom } from "../../sim/world/random.ts";
import { SimTransport } from "../../sim/world/transport.ts";
import { fuzz } from "../fuzz.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { cluster } from "../node/cluster.ts";

const PREFIXES = ["", "a", "a/", "a/b", "b", "c/", "z"];
/** Requests name keys and bounds from PREFIXES and KEYS. Only replies can bring up the twins. */
const KEYS = PREFIXES.flatMap((prefix) => ["!", "1", "~"].map((end) => prefix + end));
const twinOf = (key: string) => `${key}<twin>`;
const ALL_KEYS = [...KEYS, ...KEYS.map(twinOf)];
const valueOf = (key: string) => `<value of ${key}>`;
const ABSENT = { kind: { $case: "absent", absent: true } };
/** Overrides for the write of a transaction. Few random deletes are valid. */
const WRITES = [{}, { delete: true, value: bytesOf(""), ttlMs: 0 }];

/** While set, every call of the service KV comes from this user. */
let user: Caller | undefined;

const listen = SimTransport.prototype.listen;
SimTransport.prototype.listen = function (address, bind) {
  const callerOf = (path: string, caller: Caller) => (path.startsWith("/kv.v1.KV/") && user) || caller;
  return listen.call(this, address, (services: Services) =>
    bind({
      unary: (method, handle) =>
        services.unary(
          method,
          (request, caller, call) => handle(request, callerOf(method.path, caller), call),
        ),
      stream: (method, open) =>
        services.stream(method, (replies, caller) => open(replies, callerOf(method.path, caller))),
    }));
};

/** Fills every field of the message by its type, so that a new field is covered without a change here. */
function filled(message: object, random: SeededRandom): Record<string, unknown> {
  const slots = () => Array.from({ length: 13 }, (_, slot) => slot).filter(() => random.chance(0.8));
  const some = (make: () => unknown) => Array.from({ length: random.pick([0, 0, 1, 2]) }, make);
  const operation = () => {
    const fields = filled(Operation.decode(bytesOf("")), random);
    if (Number(fields.kind) < OperationKind.TRANSACTION) return fields;
    const request = filled(TxnRequest.decode(bytesOf("")), random) as unknown as TxnRequest;
    const kind = request.writes.length > 0 ? OperationKind.TRANSACTION : OperationKind.READ_TRANSACTION;
    return { ...fields, kind, value: TxnRequest.encode(request).finish(), condition: undefined, ttlMs: 0 };
  };
  const special: Record<string, () => unknown> = {
    slots,
    places: () => slots().map((slot) => ({ ...filled(WatchPlace.decode(bytesOf("")), random), slot })),
    operations: () => Array.from({ length: 8 }, operation),
    kind: () => random.below(8),
    conditions: () =>
      some(() => ({ ...filled(KeyCondition.decode(bytesOf("")), random), condition: ABSENT })),
    writes: () => some(() => ({ ...filled(TxnWrite.decode(bytesOf("")), random), ...random.pick(WRITES) })),
    reads: () => some(() => bytesOf(random.pick(KEYS))),
    condition: () =>
      random.chance(0.6) ? undefined : random.pick([ABSENT, { kind: { $case: "version", version: 1 } }]),
    session: () => random.chance(0.1) ? random.bytes(16) : undefined,
    writeId: () => undefined,
    atMostOnce: () => false,
    sequence: () => 0,
    timeLeftMs: () => 0,
  };
  const byType = (name: string, value: unknown) => {
    if (value instanceof Uint8Array) {
      return bytesOf(random.pick(random.pick([PREFIXES, KEYS, ["\0", "a0", "c0"]])));
    }
    if (typeof value === "number") return random.pick([0, 0, 1, 2, 3, 5, 8, 1000]);
    assert(typeof value === "boolean" || value === undefined, `this test cannot fill the field ${name}`);
    return random.chance(0.3);
  };
  return Object.fromEntries(
    Object.entries(message).map((
      [name, value],
    ) => [name, name in special ? special[name]!() : byType(name, value)]),
  );
}

Deno.test("rights: no request reads, counts or changes a key that its user may not", () =>
  fuzz(6, async (random) => {
    user = undefined;
    const { stage, client, transport, run } = await cluster();
    await run(client.putMany(ALL_KEYS.map((key) => [key, valueOf(key)])));
    const rules = PREFIXES.filter(() => random.chance(0.5)).map((prefix) => ({
      prefix: bytesOf(prefix),
      access: random.pick([KeyAccess.NONE, KeyAccess.READ, KeyAccess.WRITE]),
    }));
    /** The oracle: the rule with the longest prefix. */
    const accessTo = (key: string) =>
      rules.findLast(({ prefix }) => key.startsWith(textOf(prefix)))?.access ?? KeyAccess.NONE;
    const unreadable = ALL_KEYS.filter((key) => accessTo(key) < KeyAccess.READ);
    user = new UserRights({ name: "alice", admin: false, tokenHash: "", rules });

    const leaks: string[] = [];
    const send = (method: Method<unknown, unknown>, address: string) => {
      const request = () => filled(method.decodeRequest(bytesOf("")) as object, random);
      const inspect = (reply: unknown) => {
        const text = textOf(method.encodeReply(reply));
        const shows = (key: string) =>
          text.includes(valueOf(key)) || (key.endsWith("<twin>") &&
            text.includes(String.fromCharCode(key.length) + key));
        leaks.push(...unreadable.filter(shows).map((key) => `${method.path} showed ${key}`));
        const { keys } = reply as { keys?: unknown };
        const readable = ALL_KEYS.length + PREFIXES.length + 3 - unreadable.length;
        if (typeof keys === "number" && keys > readable) leaks.push(`${method.path} counted ${keys}`);
      };
      if (!method.requestStream) {
        return void transport.call(address, method, request(), 1000).then(inspect, () => {});
      }
      const stream = transport.stream(address, method, { message: inspect, closed: () => {} });
      for (let i = 0; i < 3; i++) stream.send(request());
    };
    const addresses = stage.cluster.nodes.map(({ program }) => program!.address);
    for (let round = 0; round < 40; round++) {
      for (const method of Object.values(kv)) {
        send(method as Method<unknown, unknown>, random.pick(addresses));
      }
      await stage.pass(20);
    }
    assertEquals(leaks, []);

    user = undefined;
    const fixed = ALL_KEYS.filter((key) => accessTo(key) < KeyAccess.WRITE);
    const found = await run(client.getMany(fixed));
    assertEquals(
      found.map((entry) => entry && [textOf(entry.value), entry.ttlMs]),
      fixed.map((key) => [valueOf(key), undefined]),
    );
  }));
