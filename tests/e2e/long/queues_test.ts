/** Debian's Sidekiq, Celery and RQ, unchanged, while data nodes are killed. Only Sidekiq has an option, its timeout. */

import { assert, assertEquals } from "@std/assert";
import { KvProcess } from "../harness/process.ts";
import { assertSucceeds, killInTurn, startStage } from "../redis/failovers.ts";
import { type Needs, needs, PYTHON } from "../../runner/tools.ts";

const PROGRAMS = `${import.meta.dirname}/../redis`;

interface Library {
  readonly tools: Needs;
  readonly producer: readonly string[];
  workers(url: string): (readonly string[])[];
}

const LIBRARIES: Readonly<Record<string, Library>> = {
  Sidekiq: {
    tools: needs("zookeeper", "sidekiq"),
    producer: ["ruby", "sidekiq_jobs.rb"],
    workers: () => [["sidekiq", "--require", "./sidekiq_jobs.rb"]],
  },
  Celery: {
    tools: needs("zookeeper", "celery", "redis-py"),
    producer: [PYTHON, "celery_jobs.py"],
    // By default it has a process for each core, which may be many.
    workers: () => [[PYTHON, "-m", "celery", "--app", "celery_jobs", "worker", "--concurrency", "2"]],
  },
  RQ: {
    tools: needs("zookeeper", "rq"),
    producer: [PYTHON, "rq_jobs.py"],
    workers: (url) => [["rq", "worker", "--url", url], ["rq", "worker", "--url", url]],
  },
};

/** The second words of the lines that begin with this word, sorted. */
function namesIn(text: string, word: string): string[] {
  return [...text.matchAll(new RegExp(`^${word} (.*)$`, "gm"))].map(([, name]) => name!).sort();
}

for (const [name, { tools, producer, workers }] of Object.entries(LIBRARIES)) {
  Deno.test(`${name} runs every job once while data nodes are killed`, tools, async () => {
    await using stack = new AsyncDisposableStack();
    const stage = await startStage(stack);
    const url = `redis://127.0.0.1:${stage.port}/0`;
    const ledger = `${stage.directory}/ledger`;
    const env = [`REDIS_URL=${url}`, `LEDGER=${ledger}`, "PYTHONDONTWRITEBYTECODE=1"];
    const start = (command: readonly string[]) =>
      stack.use(new KvProcess([...env, ...command], { program: "env", cwd: PROGRAMS, group: true }));
    const started = workers(url).map(start);
    const program = start(producer);
    try {
      await killInTurn(stage, new Map([[name, program]]), { kills: 6, rounds: 3 });
      program.signal("SIGTERM");
      await assertSucceeds(name, program);
      assert(started.every((worker) => !worker.hasEnded), "a worker has ended");
      assertEquals(namesIn(await Deno.readTextFile(ledger), "ran"), namesIn(program.out, "added"));
    } catch (error) {
      for (const { out, err } of [program, ...started]) console.log(out.slice(-2000), err.slice(-8000));
      throw error;
    }
  });
}
