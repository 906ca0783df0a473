/** A client that writes from a container of kv's image, and the check that no acknowledged write is lost. */

import { assertEquals } from "@std/assert";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { eventually } from "../e2e/harness/process.ts";
import type { Engine } from "./engine.ts";

const PROGRAM = Deno.readTextFileSync(`${import.meta.dirname}/writer_program.js`);
const CLIENTS = ["kept", "fresh"];

interface Outcome {
  readonly client: string;
  readonly member: string;
  readonly error?: string;
  readonly atMs: number;
}

export class Writer {
  /** The CA's certificate, once the client uses TLS. */
  ca = "";
  readonly #acknowledged: string[] = [];

  /** @param enter the command that runs a program in the client's container, with its standard input */
  constructor(
    private readonly engine: Engine,
    private readonly enter: string,
    private readonly host: string,
    public password: string,
  ) {}

  /** Runs redis-cli in the client's container. With TLS, it does not verify the server. */
  ask(...words: string[]): Promise<string> {
    const tls = this.ca === "" ? [] : ["--tls", "--insecure"];
    const login = ["-h", this.host, "-a", this.password, "--no-auth-warning", ...tls];
    return this.engine.run(`${this.enter} redis-cli -e -t 5 "$@"`, ...login, ...words);
  }

  /**
   * Writes from before the task until after it, and checks every write that was ever acknowledged. Returns the distinct
   * errors. It prints the longest pauses, which depend on the machine, and so are not asserted.
   */
  async during(task: () => Promise<unknown>): Promise<string[]> {
    const deno = `sh -c 'exec /opt/kv/kv/*/deno eval --no-config "$@"' deno`;
    const child = this.engine.spawn(`${this.enter} ${deno} "$@"`, PROGRAM, this.host, this.password, this.ca);
    const outcomes: Outcome[] = [];
    const complaints = new Response(child.stderr).text();
    createInterface(Readable.fromWeb(child.stdout as never)).on(
      "line",
      (line) => outcomes.push(JSON.parse(line)),
    );
    const bothWrite = (from = outcomes.length) =>
      eventually(
        "both clients write",
        () =>
          CLIENTS.every((name) =>
            outcomes.slice(from).some(({ client, error }) => client === name && !error)
          ),
      );
    try {
      await bothWrite();
      await task();
      await bothWrite();
    } finally {
      await child.stdin.close();
      await child.status;
      console.log(
        `longest pauses: ${CLIENTS.map((name) => pauseOf(name, outcomes)).join(", ")}`,
        await complaints,
      );
      console.log("errors:", errorsIn(outcomes));
    }
    this.#acknowledged.push(...outcomes.filter(({ error }) => !error).map(({ member }) => member));
    const stored = new Set((await this.ask("SMEMBERS", "written")).split("\n"));
    assertEquals(
      this.#acknowledged.filter((member) => !stored.has(member)),
      [],
      "acknowledged writes are lost",
    );
    return errorsIn(outcomes);
  }
}

function errorsIn(outcomes: readonly Outcome[]): string[] {
  return [...new Set(outcomes.flatMap(({ error }) => error ?? []))];
}

function pauseOf(name: string, outcomes: readonly Outcome[]): string {
  const times = outcomes.filter(({ client, error }) => client === name && !error).map(({ atMs }) => atMs);
  const longestMs = Math.max(0, ...times.slice(1).map((atMs, i) => atMs - times[i]!));
  return `${name} ${(longestMs / 1000).toFixed(1)} s`;
}
