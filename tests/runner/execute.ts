/** Runs one job in a process group and a temporary directory of its own, and leaves neither behind. */

import { Ensemble } from "../../core/host/zookeeper/ensemble.ts";
import { BINARY, DENO, type Job, PROJECT } from "./jobs.ts";

export interface Count {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

export interface Result extends Count {
  readonly job: Job;
  readonly seconds: number;
  /** Of the job and all processes that it has waited for. */
  readonly cpuSeconds: number;
  /** Standard output and standard error, interleaved. */
  readonly output: string;
}

export interface Surroundings {
  /** A directory that lasts for the whole run. */
  readonly shared: string;
  readonly timeoutMs: number;
  /** Kills the job. */
  readonly signal: AbortSignal;
}

const TOGETHER = `${import.meta.dirname}/together.ts`;
const PERMISSIONS = ["read", "write", "net", "env", "run", "sys"].map((name) => `--allow-${name}`);

/** A crash, a timeout and a file without tests each count as one failure. */
export async function execute(job: Job, surroundings: Surroundings): Promise<Result> {
  const startMs = performance.now();
  const directory = await Deno.makeTempDir({ prefix: "kv-test-" });
  // Some tests run programs as another user.
  await Deno.chmod(directory, 0o755);
  const log = `${directory}/output.txt`;
  const report = `${directory}/report.xml`;
  const { run } = job;
  const command = "command" in run ? run.command : [
    DENO,
    "test",
    "--no-check",
    "--no-prompt",
    ...PERMISSIONS,
    `--junit-path=${report}`,
    ...run.files.length === 1 ? run.files : [TOGETHER, "--", ...run.files],
  ];
  const built = {
    KV_BIN: BINARY,
    KV_BIN_CACHE: surroundings.shared,
    KV_PACKAGE: `${PROJECT}/bin/kv-client.tgz`,
  };
  const env = { ...job.needsBuild && built, ...job.env, TMPDIR: directory, NO_COLOR: "1" };
  const problem = await runInGroup(command, env, log, surroundings);
  let output = await Deno.readTextFile(log).catch(() => "") + (problem ?? "");
  let count = "command" in run
    ? { passed: problem === undefined ? 1 : 0, failed: 0, skipped: 0 }
    : countOf(await Deno.readTextFile(report).catch(() => ""));
  const cpuSeconds = cpuSecondsOf(await Deno.readTextFile(`${log}.times`).catch(() => ""));
  let isSound = problem === undefined && count.passed + count.skipped > 0;
  try {
    await stopEnsembles(directory);
    await Deno.remove(directory, { recursive: true });
  } catch (error) {
    output += `\ncannot clean up ${directory}: ${error}`;
    isSound = false;
  }
  if (!isSound && count.failed === 0) count = { ...count, failed: 1 };
  return { ...count, job, output, cpuSeconds, seconds: (performance.now() - startMs) / 1000 };
}

/** Returns what went wrong, if anything. The output goes to a file, because an orphan could keep a pipe open. */
async function runInGroup(
  command: readonly string[],
  env: Record<string, string>,
  log: string,
  { timeoutMs, signal }: Surroundings,
): Promise<string | undefined> {
  const child = new Deno.Command("sh", {
    args: ["-c", '"$@" >"$0" 2>&1; code=$?; times >"$0.times"; exit $code', log, ...command],
    cwd: PROJECT,
    env,
    stdin: "null",
    detached: true,
  }).spawn();
  let killed: string | undefined;
  const kill = (why?: string) => {
    killed ??= why;
    try {
      Deno.kill(-child.pid, "SIGKILL");
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  };
  const interrupt = () => kill("interrupted");
  const timer = setTimeout(() => kill(`killed after ${timeoutMs / 1000} s`), timeoutMs);
  signal.addEventListener("abort", interrupt);
  if (signal.aborted) interrupt();
  try {
    const { success, code } = await child.status;
    return success ? undefined : killed ?? `exit code ${code}`;
  } finally {
    clearTimeout(timer);
    signal.removeEventListener("abort", interrupt);
    kill();
  }
}

/** Adds up the output of the shell's `times`, such as "0m1.25s 0m0.30s". */
function cpuSecondsOf(times: string): number {
  return [...times.matchAll(/(\d+)m([\d.]+)s/g)].reduce(
    (sum, [, m, s]) => sum + 60 * Number(m) + Number(s),
    0,
  );
}

/** Counts the tests and steps of a JUnit report. A run that crashed has written none. */
function countOf(report: string): Count {
  const total = report.match(/<testsuites [^>]*tests="(\d+)" failures="(\d+)" errors="(\d+)"/);
  const [tests = 0, failures = 0, errors = 0] = total?.slice(1).map(Number) ?? [];
  const skipped = [...report.matchAll(/<testsuite [^>]*disabled="(\d+)"/g)]
    .reduce((sum, match) => sum + Number(match[1]), 0);
  return { passed: tests - failures - errors - skipped, failed: failures + errors, skipped };
}

/** ZooKeeper servers are outside the job's process group, so a job that was killed leaves them running. */
async function stopEnsembles(directory: string): Promise<void> {
  for await (const { name, isDirectory } of Deno.readDir(directory)) {
    if (!isDirectory) continue;
    const path = `${directory}/${name}`;
    await Ensemble.find(path)?.stop();
    if (name !== "data") await stopEnsembles(path);
  }
}
