/** Types the commands of the README and the tutorials into one bash, and compares what they print with the pages. */

import { assertEquals, assertMatch } from "@std/assert";
import { builtPackage, NPM_INSTALL, output, PROJECT } from "../harness/package.ts";
import { settles, TempDirectory } from "../harness/process.ts";
import { blocksOf, follow, read, stepsOf, Terminal } from "../harness/tutorial.ts";
import { needs } from "../../runner/tools.ts";

/** Runs a server in the background during `use`, where the reader has a second terminal. */
async function beside(terminal: Terminal, command: string, use: () => Promise<void>): Promise<void> {
  await terminal.run(`${command} > server.log 2>&1 &`);
  await settles(command, async () => assertMatch(await terminal.run("cat server.log"), /^ready redis/m));
  await use();
  await terminal.run("kill $(jobs -p); wait");
}

/** Runs the quick start's two programs against a server on the default ports. */
async function runPrograms(terminal: Terminal, page: string): Promise<void> {
  const [queue, client] = blocksOf(page, "js");
  const project = `${(await terminal.run("pwd")).trim()}/project`;
  Deno.mkdirSync(project);
  Deno.writeTextFileSync(`${project}/queue.mjs`, queue!);
  Deno.writeTextFileSync(`${project}/client.mjs`, client!);
  // The terminal has no network. install_test.ts covers the installation of the client from git.
  await output([...NPM_INSTALL, "--prefix", project, "bullmq", "ioredis", await builtPackage()], project);

  // The worker runs until it is stopped.
  await terminal.run("node project/queue.mjs > queue.log 2>&1 &");
  await settles(
    "the worker has run the job",
    async () => assertEquals(await terminal.run("cat queue.log"), "sending to ada@example.com\n"),
  );
  assertEquals(
    await terminal.run("timeout 60 node project/client.mjs; echo $?"),
    "1\n0\n",
    terminal.errors(),
  );
  assertEquals(JSON.parse(await terminal.run("command redis-cli get copy")), { name: "Ada" });
}

/** A page whose commands use the test's kv and its temporary directory. */
function localized(page: string): string {
  return read(page).replaceAll("/tmp/", "$TMPDIR/").replaceAll("./scripts/kv", "kv");
}

/** The commands of the first shell block that has this word. */
function linesWith(page: string, word: string): string[] {
  const block = blocksOf(page, "sh").find((block) => block.includes(word))!;
  return block.replaceAll(/ *#.*/g, "").split("\n").filter(Boolean);
}

async function succeeds(terminal: Terminal, command: string): Promise<void> {
  assertMatch(
    await terminal.run(`${command}\necho "code $?"`),
    /^code 0$/m,
    `${command}\n${terminal.errors()}`,
  );
}

/** The first node alone is healthy too, but writes pause when the other two join. */
async function hasAllNodes(terminal: Terminal, status: string): Promise<void> {
  assertMatch(await terminal.run(status), /^verdict: healthy$.*^data .*^data .*^standby /ms);
}

async function followReadme(terminal: Terminal): Promise<void> {
  const readme = localized("README.md");
  await beside(
    terminal,
    linesWith(readme, "kv up")[0]!,
    () => succeeds(terminal, "kv put greeting hello --timeout-ms 1m"),
  );
  await beside(
    terminal,
    linesWith(readme, "kv server")[0]!,
    async () => assertEquals(await terminal.run("redis-cli set greeting hello"), "OK\n"),
  );

  // The runner has built the binary.
  for (const line of linesWith(readme, "kv standby").filter((line) => line !== "scripts/build")) {
    if (line === "bin/kv status") await settles(line, () => hasAllNodes(terminal, line));
    else await succeeds(terminal, line === "bin/kv shell" ? `echo put a 1 | ${line}` : line);
  }
}

async function followQuickStart(terminal: Terminal): Promise<void> {
  const page = localized("commands/manual/quickstart.md");
  const [server, write] = stepsOf(page);
  await beside(terminal, server!.command, async () => {
    assertEquals(await terminal.run(write!.command), write!.output);
    await runPrograms(terminal, page);
  });

  const [prepare, archiving] = linesWith(page, "--archive");
  await succeeds(terminal, prepare!);
  await beside(terminal, archiving!, async () => {
    // A reader is slower than the archive's first copy.
    await settles("the archive has a restore point", () => succeeds(terminal, "kv archive mark begun"));
    for (const line of linesWith(page, "before-flush")) await succeeds(terminal, line);
    assertEquals(await terminal.run("redis-cli get greeting"), '"hello"\n');
  });
}

async function followAgentTutorial(terminal: Terminal): Promise<void> {
  const text = read("commands/manual/tutorial-agent.md");
  await follow(terminal, read("commands/manual/tutorial-queue.md").split("## 3.")[0]!);
  const cwd = (await terminal.run("pwd")).trim();
  // The terminal has no network.
  await output(["sh", "-c", blocksOf(text, "sh")[0]!], cwd);
  Deno.writeTextFileSync(`${cwd}/agent.mjs`, blocksOf(text, "js")[0]!);
  await follow(terminal, text);
}

Deno.test(
  "the README and the tutorials run in one checkout",
  needs("zookeeper", "network", "redis", "node"),
  async (t) => {
    await using directory = await TempDirectory.make();
    const { path } = directory;
    Deno.symlinkSync(`${PROJECT}/scripts`, `${path}/scripts`);
    await using terminal = await Terminal.open(path);
    // At a terminal, redis-cli shows the types of replies.
    await terminal.run('redis-cli() { command redis-cli --no-raw "$@"; }');
    await t.step("the README", () => followReadme(terminal));
    await t.step("the quick start", () => followQuickStart(terminal));
    await t.step("the queue", () => follow(terminal, read("commands/manual/tutorial-queue.md")));
    await t.step("the agent", () => followAgentTutorial(terminal));
    await t.step("the labelled ring", () => follow(terminal, read("commands/manual/tutorial-cluster.md")));
  },
);
