/** Real kv processes: the executable that KV_BIN names, or else scripts/kv. */

import { SETTINGS } from "../../../core/platform/settings.ts";
import type { Host } from "./network.ts";
import { freePort } from "./ports.ts";

const PROJECT = `${import.meta.dirname}/../../../`;
const BINARY = Deno.env.get("KV_BIN");
const CACHE = Deno.env.get("KV_BIN_CACHE");
/** The packed executable unpacks itself once per test run, and not into the user's directories. */
export const BINARY_ENV: Record<string, string> = CACHE === undefined
  ? {}
  : { XDG_CACHE_HOME: CACHE, STATE_DIRECTORY: CACHE };

export const kvProgram = BINARY ?? `${PROJECT}scripts/kv`;

/** Whether the tested kv comes from `deno compile`. The other kinds begin with a shell script. */
export function isCompiled(): boolean {
  using file = Deno.openSync(kvProgram);
  const start = new Uint8Array(2);
  file.readSync(start);
  return new TextDecoder().decode(start) !== "#!";
}

/** The timeout of every wait. It is long enough for a loaded machine. */
export const PATIENCE_MS = 180_000;
/** The timeout of a client's operation, unless a test names one. A loaded machine can exceed kv's default. */
export const CLIENT_TIMEOUT_MS = 60_000;
/** A process that is asked to stop and does not is killed after this time. */
const GRACE_MS = 10_000;

export interface RunResult {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

export interface SpawnOptions {
  /** Another version of kv; default: the one that is tested. */
  readonly program?: string | undefined;
  readonly cwd?: string;
  /** All of standard input; without it, standard input is empty. */
  readonly stdin?: string | Uint8Array;
  /** The command that runs a program somewhere else, such as on a host of a {@link Network}. */
  readonly via?: readonly string[];
  /** Merges standard error into standard output, to preserve their order. */
  readonly merged?: boolean;
  /** Signals go to its whole process group, as from a terminal. For wrappers that do not forward them, such as npx. */
  readonly group?: boolean;
}

/** Adds {@link CLIENT_TIMEOUT_MS} to a command of kv that has a timeout. */
export function patient(args: readonly string[]): readonly string[] {
  const hasTimeout = SETTINGS.timeoutMs.commands.some((name) => name === args[0]);
  return hasTimeout && !args.includes("--timeout-ms")
    ? [...args, "--timeout-ms", `${CLIENT_TIMEOUT_MS}`]
    : args;
}

/** Runs kv until it ends by itself. */
export async function runKv(args: readonly string[], options: SpawnOptions = {}): Promise<RunResult> {
  await using kv = new KvProcess(args, options);
  const code = await kv.ended();
  return { code, out: kv.out, err: kv.err };
}

/** A kv process and its output so far. Disposal stops it. */
export class KvProcess implements AsyncDisposable {
  out = "";
  err = "";

  readonly #args: readonly string[];
  readonly #isGroup: boolean;
  readonly #child: Deno.ChildProcess;
  readonly #finished: Promise<Deno.CommandStatus>;
  #status: Deno.CommandStatus | undefined;
  #changed = Promise.withResolvers<void>();

  constructor(args: readonly string[], options: SpawnOptions = {}) {
    const { program: kv = kvProgram, cwd, stdin = "", via = [], merged = false } = options;
    this.#args = args;
    this.#isGroup = options.group === true;
    const merging = merged ? ["sh", "-c", 'exec "$0" "$@" 2>&1'] : [];
    const [program, ...rest] = [...via, ...merging, kv, ...kv === kvProgram ? patient(args) : args];
    this.#child = new Deno.Command(program!, {
      args: rest,
      env: kv === BINARY ? BINARY_ENV : {},
      ...(cwd === undefined ? {} : { cwd }),
      detached: this.#isGroup,
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    const output = [
      this.#read(this.#child.stdout, (text) => this.out += text),
      this.#read(this.#child.stderr, (text) => this.err += text),
      this.#feed(typeof stdin === "string" ? new TextEncoder().encode(stdin) : stdin),
    ];
    this.#finished = Promise.all(output).then(() => this.#child.status);
    this.#finished.then((status) => {
      this.#status = status;
      this.#changed.resolve();
    });
  }

  get pid(): number {
    return this.#child.pid;
  }

  get hasEnded(): boolean {
    return this.#status !== undefined;
  }

  /** Waits for a line on standard output; rejects with all output when the process ends first or nothing comes. */
  async line(pattern: RegExp): Promise<RegExpMatchArray> {
    return (await this.lines(pattern, 1))[0]!;
  }

  /** Waits until at least `count` such lines have come; returns all of them. */
  lines(pattern: RegExp, count: number): Promise<RegExpMatchArray[]> {
    return this.#lines(pattern, count, () => this.out);
  }

  /** As {@link line}, on standard error. That says nothing of how far standard output, another pipe, has been read. */
  async errorLine(pattern: RegExp): Promise<RegExpMatchArray> {
    return (await this.#lines(pattern, 1, () => this.err))[0]!;
  }

  async #lines(pattern: RegExp, count: number, printed: () => string): Promise<RegExpMatchArray[]> {
    using patience = new AdaptiveTimeout();
    while (true) {
      const lines = printed().split("\n").slice(0, -1);
      const found = lines.map((line) => line.match(pattern)).filter((match) => match !== null);
      if (found.length >= count) return found;
      if (this.#status !== undefined) {
        throw this.#failure(`ended with ${describe(this.#status)} before it printed ${pattern}`);
      }
      if (patience.exhausted) throw this.#failure(`did not print ${pattern} in ${PATIENCE_MS} ms`);
      await Promise.race([this.#changed.promise, patience.end]);
    }
  }

  /** Waits for `ready ROLE ADDRESS` and returns the address. */
  async ready(role: string): Promise<string> {
    return (await this.line(new RegExp(`^ready ${role} (\\S+)$`)))[1]!;
  }

  /** Waits for the end; returns the exit code, or 128 plus the signal's number. */
  async ended(): Promise<number> {
    using patience = new AdaptiveTimeout();
    await Promise.race([this.#finished, patience.end]);
    if (this.#status === undefined) throw this.#failure(`did not end in ${PATIENCE_MS} ms`);
    return this.#status.code;
  }

  /** Sends the signal without waiting. Does nothing if the process has exited. */
  signal(signal: Deno.Signal): void {
    try {
      if (this.#isGroup && !this.hasEnded) Deno.kill(-this.pid, signal);
      else this.#child.kill(signal);
    } catch (error) {
      // The process has already exited.
      if (!(error instanceof TypeError || error instanceof Deno.errors.NotFound)) throw error;
    }
  }

  /** Kills the process as `kill -9` does and waits for its end. */
  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.#finished;
  }

  /** Sends SIGTERM first, so that it can stop its own children. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.signal("SIGTERM");
    using grace = new AdaptiveTimeout(GRACE_MS);
    await Promise.race([this.#finished, grace.end]);
    await this.kill();
  }

  async #read(stream: ReadableStream<Uint8Array<ArrayBuffer>>, add: (text: string) => void): Promise<void> {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) {
      add(text);
      this.#changed.resolve();
      this.#changed = Promise.withResolvers();
    }
  }

  async #feed(bytes: Uint8Array): Promise<void> {
    const writer = this.#child.stdin.getWriter();
    try {
      await writer.write(bytes);
      await writer.close();
    } catch (error) {
      if (!(error instanceof Deno.errors.BrokenPipe)) throw error;
    }
  }

  #failure(what: string): Error {
    return new Error(`kv ${this.#args.join(" ")} ${what}\n--- stdout\n${this.out}\n--- stderr\n${this.err}`);
  }
}

function describe({ code, signal }: Deno.CommandStatus): string {
  return signal === null ? `exit code ${code}` : signal;
}

/** A timeout as a promise that can be raced. Dispose of it to stop the timer. */
class AdaptiveTimeout implements Disposable {
  exhausted = false;
  readonly end: Promise<void>;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(limitMs = PATIENCE_MS) {
    this.end = new Promise((resolve) => {
      this.#timer = setTimeout(() => {
        this.exhausted = true;
        resolve();
      }, limitMs);
    });
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
  }
}

export type Kind = "master" | "data" | "standby";

const ANNOUNCED = /^(ready|waiting) (master|data|standby) (\S+)$/;

/** The state and role that a server printed last. */
export interface Announced {
  readonly state: "ready" | "waiting";
  readonly role: string;
  readonly address: string;
}

/** A server of a cluster: its process, and what is needed to start it again. */
export class Server {
  process: KvProcess;
  /** The address printed when it last served. */
  address = "";
  /** Its listen address. The port is fixed if clients must find it again after a restart. */
  listen: string;

  constructor(
    readonly name: string,
    public kind: Kind,
    /** The machine it runs on; undefined: this one. */
    readonly host: Host | undefined,
    /** Undefined for masters, which keep nothing. */
    public directory: string | undefined,
    private readonly common: readonly string[],
    /** As in {@link SpawnOptions}. A change counts from the next start on. */
    public program: string | undefined = undefined,
  ) {
    // A master restarts at its address. Another test could take an ephemeral port in the meantime.
    this.listen = host ? `${host.address}:` : `127.0.0.1:${kind === "master" ? freePort() : ""}`;
    this.process = this.#spawn();
  }

  /** Its command, without what is the same for all servers. */
  get args(): readonly string[] {
    const directory = this.directory === undefined ? [] : ["--data", this.directory];
    return [this.kind, "--addr", this.listen, ...directory];
  }

  /** By its last line; undefined: it has said nothing yet. A standby that was promoted has `ready data` as its last. */
  get announced(): Announced | undefined {
    const line = this.process.out.split("\n").slice(0, -1).findLast((line) => ANNOUNCED.test(line));
    const [, state, role, address] = line?.match(ANNOUNCED) ?? [];
    return line === undefined
      ? undefined
      : { state: state as Announced["state"], role: role!, address: address! };
  }

  /** Stops it gracefully. */
  async stop(): Promise<void> {
    this.process.signal("SIGTERM");
    const code = await this.process.ended();
    if (code !== 0) throw new Error(`${this.name} stopped with exit code ${code}: ${this.process.err}`);
  }

  /** Starts it again after its end. */
  startAgain(): void {
    this.process = this.#spawn();
  }

  /** Waits until it has printed its state and role. */
  async serving(): Promise<void> {
    this.address = (await this.process.line(ANNOUNCED))[3]!;
  }

  #spawn(): KvProcess {
    return new KvProcess([...this.args, ...this.common], {
      program: this.program,
      via: this.host?.enter ?? [],
    });
  }
}

/** One step at a terminal: wait until some text appears, then type. */
export interface Typing {
  readonly after: string;
  readonly type: string;
}

/**
 * Runs the shell at a terminal (util-linux's `script` makes one) and returns what it showed, without escape sequences.
 * The last step has to make it leave.
 */
export async function shellAtTerminal(
  addr: string,
  stateDirectory: string,
  steps: readonly Typing[],
): Promise<string> {
  const child = new Deno.Command("script", {
    args: ["-qec", '"$KV" shell --addr "$ADDR" --timeout-ms 1m', "/dev/null"],
    // The tests may run in a dumb terminal, which has no arrow keys.
    env: { ...BINARY_ENV, KV: kvProgram, ADDR: addr, XDG_STATE_HOME: stateDirectory, TERM: "xterm" },
    stdin: "piped",
    stdout: "piped",
    stderr: "inherit",
  }).spawn();
  let shown = "";
  let ended = false;
  child.status.then(() => ended = true);
  const reading = (async () => {
    for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) shown += text;
  })();
  const keyboard = child.stdin.getWriter();
  try {
    let seen = 0;
    for (const { after, type } of steps) {
      await eventually(
        `"${after}" on the terminal, which shows:\n${shown}`,
        () => shown.includes(after, seen) || undefined,
      );
      seen = shown.indexOf(after, seen) + after.length;
      await keyboard.write(new TextEncoder().encode(type));
    }
    await reading;
  } catch (error) {
    if (!ended) child.kill("SIGKILL");
    throw error;
  } finally {
    await keyboard.close().catch(() => {});
    await Promise.all([child.status, reading]);
  }
  // deno-lint-ignore no-control-regex
  return shown.replaceAll(/\x1b\[[0-9;?]*[A-Za-z]|\r/g, "");
}

/** Polls until `probe` returns a value. On a timeout it rejects, with the last error as the cause. */
export async function eventually<T>(
  what: string,
  probe: () => Promise<T | undefined> | T | undefined,
  everyMs = 100,
  patienceMs = PATIENCE_MS,
): Promise<T> {
  const startedMs = performance.now();
  let last: unknown;
  while (performance.now() - startedMs < patienceMs) {
    try {
      const found = await probe();
      if (found !== undefined && found !== false) return found;
      last = undefined;
    } catch (error) {
      last = error;
    }
    await new Promise((resolve) => setTimeout(resolve, everyMs));
  }
  throw new Error(`not within ${patienceMs} ms: ${what}`, { cause: last });
}

/** Repeats the assertions until they hold: for what a server learns later, or reports only if its peers reply in time. */
export async function settles(what: string, assertions: () => unknown, everyMs?: number): Promise<void> {
  await eventually(what, () => Promise.try(assertions).then(() => true), everyMs);
}

/** A temporary directory that is removed on disposal. */
export class TempDirectory implements AsyncDisposable {
  private constructor(readonly path: string) {}

  /** Creates it in `dir`, or else in the system's temporary directory. */
  static async make(dir?: string): Promise<TempDirectory> {
    const made = await Deno.makeTempDir({ prefix: "kv-e2e-", ...(dir === undefined ? {} : { dir }) });
    return new TempDirectory(await Deno.realPath(made));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Deno.remove(this.path, { recursive: true });
  }
}

/** Sleeps. Use it only for the duration and spacing of faults; wait for conditions with {@link eventually}. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
