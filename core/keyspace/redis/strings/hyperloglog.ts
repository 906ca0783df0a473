/** The commands of HyperLogLogs. Unlike in Redis, PFCOUNT never writes: a cached count is not worth a commit. */

import { readAll } from "../access.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { KeyRole, keysAt } from "../key_specs.ts";
import { CommandError, OK, type Reply } from "../../protocol/reply.ts";
import {
  describeRuns,
  encodeSketch,
  estimate,
  type Hit,
  hitOf,
  isDense,
  isSketch,
  mergeSketch,
  raise,
  raisedDense,
  ranksIn,
  ranksInSketch,
  REGISTERS,
} from "./sketch.ts";
import { EMPTY, readString, stringIn, updateString } from "./value.ts";
import { mapPaced } from "../../pace.ts";
import { andThen, type Steps } from "../../steps.ts";

/** The fuel that one pass over all registers of a HyperLogLog costs. */
const PASS_FUEL = 30;
/** PFSELFTEST checks at these sizes, which cover both encodings. It allows six standard errors. */
const TESTED = { counts: [1, 10, 100, 1000, 10_000], error: 6 * 1.04 / Math.sqrt(REGISTERS) };

/**
 * A cache of counts, by the identity of a sketch's bytes, which never change. So PFCOUNT need not store its count in
 * the sketch, as Redis does.
 */
const counts = new WeakMap<Uint8Array, Reply>();

interface Union {
  readonly registers: Uint8Array;
  /** Whether any of the merged sketches is dense. As in Redis, a dense sketch never becomes sparse again. */
  readonly hasDense: boolean;
}

/** Returns a key's value if that is a sketch or absent, and throws WRONGTYPE otherwise. */
function checked(sketch: Uint8Array | undefined): Uint8Array | undefined {
  if (sketch === undefined || isSketch(sketch)) return sketch;
  throw new CommandError("WRONGTYPE Key is not a valid HyperLogLog string value.");
}

function corrupted(): never {
  throw new CommandError("INVALIDOBJ Corrupted HLL object detected");
}

function spendOnPass(session: Session, sketch: Uint8Array): void {
  session.spend(Math.min(PASS_FUEL, sketch.length >> 7));
}

function* readUnion(session: Session, keys: Args): Steps<Union> {
  const registers = new Uint8Array(REGISTERS);
  let hasDense = false;
  for (const [i, row] of (yield* readAll(session, keys)).entries()) {
    const sketch = checked(row && stringIn(session, keys[i]!, row));
    if (sketch === undefined) continue;
    spendOnPass(session, sketch);
    if (!mergeSketch(registers, sketch)) corrupted();
    hasDense ||= isDense(sketch);
    yield;
  }
  return { registers, hasDense };
}

function store(session: Session, key: string, sketch: Uint8Array): void {
  updateString(session, key, sketch);
  session.notify("$", "pfadd", session.db, key);
}

function encodeUnion(session: Session, { registers, hasDense }: Union): Uint8Array {
  session.spend(PASS_FUEL);
  return encodeSketch(registers, hasDense);
}

/**
 * Adds hashed elements (`hits`) to a sparse or absent HyperLogLog sketch. Returns the new sketch, or undefined if
 * nothing changes.
 */
function raisedSparse(
  session: Session,
  sketch: Uint8Array | undefined,
  hits: readonly Hit[],
): Uint8Array | undefined {
  const registers = new Uint8Array(REGISTERS);
  spendOnPass(session, sketch ?? EMPTY);
  if (sketch !== undefined && !mergeSketch(registers, sketch)) corrupted();
  const isChanged = hits.filter((hit) => raise(registers, hit)).length > 0 || sketch === undefined;
  return isChanged ? encodeUnion(session, { registers, hasDense: false }) : undefined;
}

function hashingFuel(element: string): number {
  return 1 + (element.length >> 4);
}

function pfadd(session: Session, args: Args): Reply | Steps<Reply> {
  const key = args[1]!;
  const sketch = checked(readString(session, key));
  const elements = args.slice(2);
  const fuel = elements.reduce((sum, element) => sum + hashingFuel(element), 0);
  const hashing = mapPaced(session, elements, fuel, (element) => {
    session.spend(hashingFuel(element));
    return hitOf(element);
  });
  return andThen(hashing, (hits: Hit[]) => {
    const raised = sketch !== undefined && isDense(sketch)
      ? raisedDense(sketch, hits)
      : raisedSparse(session, sketch, hits);
    if (raised !== undefined) store(session, key, raised);
    return Number(raised !== undefined);
  });
}

function pfcount(session: Session, args: Args): Reply | Steps<Reply> {
  if (args.length > 2) {
    session.spend(PASS_FUEL);
    return andThen<Union, Reply>(
      readUnion(session, args.slice(1)),
      ({ registers }) => estimate(ranksIn(registers)),
    );
  }
  const sketch = checked(readString(session, args[1]!));
  if (sketch === undefined) return 0;
  spendOnPass(session, sketch);
  const known = counts.get(sketch);
  if (known !== undefined) return known;
  const count = estimate(ranksInSketch(sketch) ?? corrupted());
  if (isDense(sketch)) counts.set(sketch, count);
  return count;
}

function* pfmerge(session: Session, args: Args): Steps<Reply> {
  store(session, args[1]!, encodeUnion(session, yield* readUnion(session, args.slice(1))));
  return OK;
}

function* pfdebug(session: Session, [, word = "", key = ""]: Args): Steps<Reply> {
  const row = session.rows.read(session.db, key);
  const action = word.toLowerCase();
  if (row === undefined) throw new CommandError("ERR The specified key does not exist");
  const { registers, hasDense } = yield* readUnion(session, [key]);
  session.spend(PASS_FUEL);
  switch (action) {
    case "encoding":
      return { type: "status", text: hasDense ? "dense" : "sparse" };
    case "decode":
      if (hasDense) throw new CommandError("ERR HLL encoding is not sparse");
      return describeRuns(stringIn(session, key, row));
    case "getreg":
    case "todense":
      if (!hasDense) updateString(session, key, encodeSketch(registers, true));
      return action === "getreg" ? [...registers] : Number(!hasDense);
    default:
      throw new CommandError(`ERR Unknown PFDEBUG subcommand '${word.slice(0, 128)}'`);
  }
}

function* pfselftest(session: Session): Steps<Reply> {
  const registers = new Uint8Array(REGISTERS);
  let added = 0;
  for (const count of TESTED.counts) {
    for (; added < count; yield session.spend(1)) raise(registers, hitOf(`${added++}`));
    const decoded = new Uint8Array(REGISTERS);
    if (!mergeSketch(decoded, encodeSketch(registers)) || decoded.some((rank, i) => rank !== registers[i])) {
      throw new CommandError(`TESTFAILED the registers of ${count} elements change when they are stored`);
    }
    const counted = estimate(ranksIn(decoded));
    if (Math.abs(counted - count) > count * TESTED.error) {
      throw new CommandError(`TESTFAILED ${count} elements are counted as ${counted}`);
    }
  }
  return OK;
}

const group = "hyperloglog";

export const HYPERLOGLOG_COMMANDS: readonly RedisCommand[] = [
  {
    name: "pfadd",
    arity: -2,
    flags: ["write", "denyoom", "fast"],
    keys: [1, 1, 1],
    group,
    onlyStores: true,
    keySpecs: [KeyRole.Insert],
    run: pfadd,
  },
  {
    name: "pfcount",
    arity: -2,
    flags: ["readonly"],
    keys: [1, -1, 1],
    group,
    keySpecs: [KeyRole.ReadAndRewrite],
    run: pfcount,
  },
  {
    name: "pfmerge",
    arity: -2,
    flags: ["write", "denyoom"],
    keys: [1, -1, 1],
    group,
    keySpecs: [keysAt(1, KeyRole.ReadAndInsert), keysAt(2, KeyRole.Read, "rest")],
    run: pfmerge,
  },
  {
    name: "pfdebug",
    arity: 3,
    flags: ["write", "denyoom", "admin"],
    keys: [2, 2, 1],
    group,
    keySpecs: [KeyRole.ReadAndRewrite],
    run: pfdebug,
  },
  { name: "pfselftest", arity: 1, flags: ["admin"], group, run: pfselftest },
];
