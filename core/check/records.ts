/** Stores the operations of a run compactly in memory, and reads and writes them as the lines of a history file. */

import type { Answer, Condition, KeyOperation, Request } from "./history.ts";
import { KvError, messageOf } from "../platform/errors.ts";

export interface OperationRecord {
  readonly client: string;
  readonly key: string;
  readonly request: Request;
  readonly answer: Answer;
  /** The epoch in which a write was acknowledged, if it is known. */
  readonly epoch?: number | undefined;
  /** The error code, if the operation failed or its outcome is unknown. */
  readonly error?: string | undefined;
  /** Microseconds, on one clock for the whole run. */
  readonly callUs: number;
  readonly returnUs: number;
}

const REQUESTS = ["get", "put", "delete", "add"] as const;
const CONDITIONS = ["none", "absent", "version"] as const;
const ANSWERS = ["value", "absent", "written", "condition-failed", "unknown", "failed"] as const;

/** The columns of the row of numbers that stores one operation. */
const CALL = 0;
const RETURN = 1;
const KEY = 2;
const CLIENT = 3;
const SHAPE = 4;
const VALUE = 5;
const NAMED = 6;
const VERSION = 7;
const ROW = 8;
const CHUNK_ROWS = 1 << 14;

/** Stores each operation in 64 bytes. It drops the error code and the epoch, which the checker does not need. */
export class Records {
  #size = 0;
  readonly #chunks: Float64Array[] = [];
  readonly #keys = new Interner();
  readonly #clients = new Interner();
  /** The values that are not numbers. Those of `kv bench check` are numbers, and need no entry here. */
  readonly #textValues = new Interner();

  get size(): number {
    return this.#size;
  }

  add({ client, key, request, answer, callUs, returnUs }: OperationRecord): void {
    const condition = request.kind === "get" ? undefined : request.condition;
    const existed = answer.kind === "written" && answer.existed ? 1 : 0;
    const shape = REQUESTS.indexOf(request.kind) + 4 * CONDITIONS.indexOf(condition?.kind ?? "none") +
      12 * ANSWERS.indexOf(answer.kind) + 72 * existed;
    const value = request.kind === "put" ? request.value : answer.kind === "value" ? answer.value : undefined;
    const row = this.#size++;
    if (row % CHUNK_ROWS === 0) this.#chunks.push(new Float64Array(CHUNK_ROWS * ROW));
    const at = (row % CHUNK_ROWS) * ROW;
    const chunk = this.#chunks.at(-1)!;
    chunk[at + CALL] = callUs;
    chunk[at + RETURN] = returnUs;
    chunk[at + KEY] = this.#keys.idOf(key);
    chunk[at + CLIENT] = this.#clients.idOf(client);
    chunk[at + SHAPE] = shape;
    chunk[at + VALUE] = value === undefined ? 0 : this.#numberOf(value);
    chunk[at + NAMED] = condition?.kind === "version" ? condition.version : 0;
    chunk[at + VERSION] = "version" in answer ? answer.version : 0;
  }

  /** The operations of each key, in the order in which they were added. */
  *byKey(): Generator<readonly [key: string, operations: KeyOperation[]]> {
    const rows = Array.from({ length: this.#keys.size }, () => [] as number[]);
    for (let row = 0; row < this.#size; row++) rows[this.#cell(row, KEY)]!.push(row);
    for (const [key, own] of rows.entries()) {
      yield [this.#keys.textOf(key), own.map((row) => this.#operation(row))];
    }
  }

  #operation(row: number): KeyOperation {
    const shape = this.#cell(row, SHAPE);
    const condition = conditionOf(CONDITIONS[Math.floor(shape / 4) % 3]!, this.#cell(row, NAMED));
    const kind = REQUESTS[shape % 4]!;
    return {
      request: kind === "get" || kind === "add"
        ? { kind }
        : kind === "put"
        ? { kind, value: this.#value(row), condition }
        : { kind, condition },
      answer: this.#answer(row, ANSWERS[Math.floor(shape / 12) % 6]!, shape >= 72),
      callAt: this.#cell(row, CALL),
      returnAt: this.#cell(row, RETURN),
      client: this.#clients.textOf(this.#cell(row, CLIENT)),
    };
  }

  #answer(row: number, kind: Answer["kind"], existed: boolean): Answer {
    const version = this.#cell(row, VERSION);
    if (kind === "value") return { kind, value: this.#value(row), version };
    if (kind === "written") return { kind, version, existed };
    return kind === "condition-failed" ? { kind, version } : { kind };
  }

  #value(row: number): string {
    const number = this.#cell(row, VALUE);
    return number >= 0 ? String(number) : this.#textValues.textOf(-1 - number);
  }

  #numberOf(value: string): number {
    const number = Number(value);
    return number >= 0 && String(number) === value ? number : -1 - this.#textValues.idOf(value);
  }

  #cell(row: number, column: number): number {
    return this.#chunks[Math.floor(row / CHUNK_ROWS)]![(row % CHUNK_ROWS) * ROW + column]!;
  }
}

function conditionOf(kind: typeof CONDITIONS[number], version: number): Condition | undefined {
  return kind === "none" ? undefined : kind === "absent" ? { kind } : { kind, version };
}

/** Interns strings. */
class Interner {
  readonly #ids = new Map<string, number>();
  readonly #texts: string[] = [];

  get size(): number {
    return this.#texts.length;
  }

  idOf(text: string): number {
    const known = this.#ids.get(text);
    if (known !== undefined) return known;
    this.#ids.set(text, this.#texts.length);
    return this.#texts.push(text) - 1;
  }

  textOf(id: number): string {
    return this.#texts[id]!;
  }
}

/**
 * Formats an operation as a line of JSON, with its newline:
 *
 * ```
 * {"client":"c3","key":"check-6f1c-12","request":"put","value":"811","ifVersion":77,
 *  "answer":"written","version":80,"existed":true,"epoch":2,"callUs":1200417,"returnUs":1201020}
 * ```
 *
 * `request` is get, put, delete or add. `value` is the one that was written or found, or the sum. The condition of a write is
 * `ifAbsent` (true) or `ifVersion`. `answer` is one of the kinds of {@link Answer}. After "unknown" and "failed",
 * `error` has the code of the error. A value that expires is deleted by the client "time", see `endOfValue`.
 */
export function lineOf(record: OperationRecord): string {
  const { client, key, request, answer, epoch, error, callUs, returnUs } = record;
  const condition = request.kind === "get" ? undefined : request.condition;
  // JSON.stringify omits undefined fields.
  const line = {
    client,
    key,
    request: request.kind,
    value: request.kind === "put" ? request.value : answer.kind === "value" ? answer.value : undefined,
    ifAbsent: condition?.kind === "absent" ? true : undefined,
    ifVersion: condition?.kind === "version" ? condition.version : undefined,
    answer: answer.kind,
    version: "version" in answer ? answer.version : undefined,
    existed: answer.kind === "written" ? answer.existed : undefined,
    epoch,
    error,
    callUs,
    returnUs,
  };
  return JSON.stringify(line) + "\n";
}

/**
 * Parses a line of a history file. `place` names the line in an error.
 *
 * @throws KvError `invalid`
 */
export function recordOf(text: string, place: string): OperationRecord {
  try {
    const parsed: unknown = JSON.parse(text);
    if (typeof parsed !== "object" || parsed === null) throw new Error("not a JSON object");
    return new LineReader(parsed as Readonly<Record<string, unknown>>).record();
  } catch (error) {
    throw new KvError(
      "invalid",
      `${place} is not a valid operation of a history: ${messageOf(error)}`,
      {},
      { cause: error },
    );
  }
}

class LineReader {
  constructor(readonly line: Readonly<Record<string, unknown>>) {}

  record(): OperationRecord {
    const { epoch, error } = this.line;
    const callUs = this.#number("callUs");
    const returnUs = this.#number("returnUs");
    if (returnUs < callUs) throw new Error("returnUs is before callUs");
    return {
      client: this.#text("client"),
      key: this.#text("key"),
      request: this.#request(),
      answer: this.#answer(),
      epoch: epoch === undefined ? undefined : this.#number("epoch"),
      error: error === undefined ? undefined : this.#text("error"),
      callUs,
      returnUs,
    };
  }

  #request(): Request {
    const kind = this.#text("request");
    if (kind === "get" || kind === "add") return { kind };
    if (kind === "put") return { kind, value: this.#text("value"), condition: this.#condition() };
    if (kind === "delete") return { kind, condition: this.#condition() };
    throw new Error(`request "${kind}" is none of ${REQUESTS.join(", ")}`);
  }

  #condition(): Condition | undefined {
    if (this.line.ifAbsent === true) return { kind: "absent" };
    return this.line.ifVersion === undefined
      ? undefined
      : { kind: "version", version: this.#number("ifVersion") };
  }

  #answer(): Answer {
    const kind = this.#text("answer");
    const { request, ifAbsent, ifVersion, existed } = this.line;
    const isGet = request === "get";
    const isWrite = request === "put" || request === "delete";
    const fits = {
      "value": !isWrite,
      "absent": isGet || request === "delete",
      "written": isWrite,
      "condition-failed": isWrite && (ifAbsent === true || ifVersion !== undefined),
      "unknown": true,
      "failed": true,
    };
    if (!Object.hasOwn(fits, kind)) {
      throw new Error(`answer "${kind}" is none of ${Object.keys(fits).join(", ")}`);
    }
    if (!fits[kind as Answer["kind"]]) {
      throw new Error(`a ${request} without condition has no answer "${kind}"`);
    }
    if (kind === "value") return { kind, value: this.#text("value"), version: this.#number("version") };
    if (kind === "written") return { kind, version: this.#number("version"), existed: existed === true };
    if (kind === "condition-failed") return { kind, version: this.#number("version") };
    return { kind: kind as "absent" | "unknown" | "failed" };
  }

  #text(name: string): string {
    const value = this.line[name];
    if (typeof value !== "string") throw new Error(`"${name}" is not a string`);
    return value;
  }

  #number(name: string): number {
    const value = this.line[name];
    if (typeof value !== "number" || !Number.isFinite(value) || value < 0) {
      throw new Error(`"${name}" is not a non-negative number`);
    }
    return value;
  }
}
