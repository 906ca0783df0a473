/** The commands of HyperLogLogs. Unlike in Redis, PFCOUNT never writes: a cached count is not worth a commit. */

import { readAll } from "../access.ts";
import type { Args, RedisCommand, Session } from "../command.ts";
import { CommandError, OK, type Reply } from "../reply.ts";
import {
  addElement,
  describeRuns,
  encodeSketch,
  estimate,
  isDense,
  isSketch,
  mergeSketch,
  REGISTERS,
} from "./sketch.ts";
import { stringIn, updateString } from "./value.ts";
import type { Steps } from "../../steps.ts";

/** The cost of one pass over all registers. */
const PASS_FUEL = 30;
/** PFSELFTEST checks at these sizes, which cover both encodings. It allows six standard errors. */
const TESTED = { counts: [1, 10, 100, 1000, 10_000], error: 6 * 1.04 / Math.sqrt(REGISTERS) };

interface Union {
  readonly registers: Uint8Array;
  /** As in Redis, a dense sketch never becomes sparse again. */
  readonly hasDense: boolean;
}

function readUnion(session: Session, keys: Args): Union {
  const registers = new Uint8Array(REGISTERS);
  let hasDense = false;
  for (const [i, row] of readAll(session, keys).entries()) {
    const sketch = row && stringIn(session, keys[i]!, row);
    if (sketch === undefined) continue;
    if (!isSketch(sketch)) throw new CommandError("WRONGTYPE Key is not a valid HyperLogLog string value.");
    session.spend(Math.min(PASS_FUEL, sketch.length >> 7));
    if (!mergeSketch(registers, sketch)) throw new CommandError("INVALIDOBJ Corrupted HLL object detected");
    hasDense ||= isDense(sketch);
  }
  return { registers, hasDense };
}

function store(session: Session, key: string, { registers, hasDense }: Union): void {
  session.spend(PASS_FUEL);
  updateString(session, key, encodeSketch(registers, hasDense));
  session.notify("$", "pfadd", session.db, key);
}

function pfadd(session: Session, args: Args): Reply {
  const key = args[1]!;
  const union = readUnion(session, [key]);
  let changed = session.rows.head(session.db, key) === undefined;
  for (const element of args.slice(2)) {
    session.spend(1 + (element.length >> 4));
    if (addElement(union.registers, element)) changed = true;
  }
  if (changed) store(session, key, union);
  return Number(changed);
}

function pfcount(session: Session, args: Args): Reply {
  session.spend(PASS_FUEL);
  return estimate(readUnion(session, args.slice(1)).registers);
}

function pfmerge(session: Session, args: Args): Reply {
  store(session, args[1]!, readUnion(session, args.slice(1)));
  return OK;
}

function pfdebug(session: Session, [, word = "", key = ""]: Args): Reply {
  const row = session.rows.read(session.db, key);
  const action = word.toLowerCase();
  if (row === undefined) throw new CommandError("ERR The specified key does not exist");
  const { registers, hasDense } = readUnion(session, [key]);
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
    for (; added < count; yield session.spend(1)) addElement(registers, `${added++}`);
    const decoded = new Uint8Array(REGISTERS);
    if (!mergeSketch(decoded, encodeSketch(registers)) || decoded.some((rank, i) => rank !== registers[i])) {
      throw new CommandError(`TESTFAILED the registers of ${count} elements change when they are stored`);
    }
    if (Math.abs(estimate(decoded) - count) > count * TESTED.error) {
      throw new CommandError(`TESTFAILED ${count} elements are counted as ${estimate(decoded)}`);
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
    run: pfadd,
  },
  { name: "pfcount", arity: -2, flags: ["readonly"], keys: [1, -1, 1], group, run: pfcount },
  { name: "pfmerge", arity: -2, flags: ["write", "denyoom"], keys: [1, -1, 1], group, run: pfmerge },
  { name: "pfdebug", arity: 3, flags: ["write", "denyoom", "admin"], keys: [2, 2, 1], group, run: pfdebug },
  { name: "pfselftest", arity: 1, flags: ["admin"], group, run: pfselftest },
];
