/** The commands of HyperLogLogs. Unlike in Redis, PFCOUNT never writes: a cached count is not worth a commit. */

import { readAll } from "../access.ts";
import type { Args, RedisCommand, Session } from "../command.ts";
import { CommandError, OK, type Reply } from "../reply.ts";
import { addElement, encodeSketch, estimate, isSketch, mergeSketch, REGISTERS } from "./sketch.ts";
import { stringIn, updateString } from "./value.ts";
import type { Steps } from "../../steps.ts";

/** The cost of one pass over all registers. */
const PASS_FUEL = 30;
/** PFSELFTEST checks at these sizes, which cover both encodings. It allows six standard errors. */
const TESTED = { counts: [1, 10, 100, 1000, 10_000], error: 6 * 1.04 / Math.sqrt(REGISTERS) };

/** The registers of the union of these keys. */
function readUnion(session: Session, keys: Args): Uint8Array {
  const registers = new Uint8Array(REGISTERS);
  for (const [i, row] of readAll(session, keys).entries()) {
    const sketch = row && stringIn(session, keys[i]!, row);
    if (sketch === undefined) continue;
    if (!isSketch(sketch)) throw new CommandError("WRONGTYPE Key is not a valid HyperLogLog string value.");
    session.spend(Math.min(PASS_FUEL, sketch.length >> 7));
    if (!mergeSketch(registers, sketch)) throw new CommandError("INVALIDOBJ Corrupted HLL object detected");
  }
  return registers;
}

function store(session: Session, key: string, registers: Uint8Array): void {
  session.spend(PASS_FUEL);
  updateString(session, key, encodeSketch(registers));
  session.notify("$", "pfadd", session.db, key);
}

function pfadd(session: Session, args: Args): Reply {
  const key = args[1]!;
  const registers = readUnion(session, [key]);
  let changed = session.rows.head(session.db, key) === undefined;
  for (const element of args.slice(2)) {
    session.spend(1 + (element.length >> 4));
    if (addElement(registers, element)) changed = true;
  }
  if (changed) store(session, key, registers);
  return Number(changed);
}

function pfcount(session: Session, args: Args): Reply {
  session.spend(PASS_FUEL);
  return estimate(readUnion(session, args.slice(1)));
}

function pfmerge(session: Session, args: Args): Reply {
  store(session, args[1]!, readUnion(session, args.slice(1)));
  return OK;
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
  { name: "pfselftest", arity: 1, flags: ["admin"], group, run: pfselftest },
];
