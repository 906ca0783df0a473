/** The first start of an executable that scripts/build has packed, and of one that was packed here with next to nothing. */

import { runKv, TempDirectory } from "./harness/process.ts";
import { ownHost } from "./harness/servers.ts";
import { assert, assertEquals, assertMatch } from "@std/assert";
import { needs } from "../runner/tools.ts";
import config from "../../deno.json" with { type: "json" };

const binary = Deno.env.get("KV_BIN");

/** Runs it with nothing in its environment but a cache directory. */
async function version(program: string, cache: string) {
  const command = new Deno.Command(program, {
    args: ["--version"],
    clearEnv: true,
    env: { XDG_CACHE_HOME: cache },
  });
  const { code, stdout, stderr } = await command.output();
  return { code, out: new TextDecoder().decode(stdout), err: new TextDecoder().decode(stderr) };
}

Deno.test({
  name: "packed: starts in an empty environment, also twice at once, and keeps one private directory",
  ...needs("packed"),
  async fn() {
    await using directory = await TempDirectory.make();
    const runs = await Promise.all([version(binary!, directory.path), version(binary!, directory.path)]);
    for (const { code, out, err } of runs) {
      assertEquals(code, 0, err);
      assertMatch(out, /^kv \d/);
    }
    const unpacked = [...Deno.readDirSync(`${directory.path}/kv`)].map(({ name }) => name);
    assertEquals(unpacked.length, 1, unpacked.join());
    assertMatch(unpacked[0]!, /^[0-9a-f]{64}$/);
    assertEquals(Deno.statSync(`${directory.path}/kv/${unpacked[0]}`).mode! & 0o777, 0o700);
  },
});

Deno.test({
  name: "packed: a corrupt file is refused and leaves nothing that would be run",
  ...needs("packed"),
  async fn() {
    await using directory = await TempDirectory.make();
    const copy = `${directory.path}/kv`;
    await Deno.copyFile(binary!, copy);
    const file = await Deno.open(copy, { read: true, write: true });
    await file.seek(-1000, Deno.SeekMode.End);
    const byte = new Uint8Array(1);
    await file.read(byte);
    byte[0]! ^= 1;
    await file.seek(-1000, Deno.SeekMode.End);
    await file.write(byte);
    file.close();
    const { code, out, err } = await version(copy, `${directory.path}/cache`);
    assertEquals({ code, out }, { code: 6, out: "" }, err);
    assertMatch(err, /is damaged/);
    assertEquals([...Deno.readDirSync(`${directory.path}/cache/kv`)], []);
  },
});

/** A runtime that only says that all of the program is there. */
const LITTLE_RUNTIME =
  '#!/bin/sh\ncat "${0%/*}/main.js" "${0%/*}/part.js" && echo kv 1 && echo "${SHOW:+$DENO_DIR $*}" | tr -d "\\n" >&2\n';

/** Packs a program as scripts/build does, with a script in place of Deno. */
async function packLittle(directory: string, runtime = LITTLE_RUNTIME): Promise<string> {
  const payload = `${directory}/payload`;
  await Deno.mkdir(payload);
  await Deno.writeTextFile(`${payload}/deno`, runtime, { mode: 0o755 });
  for (const file of ["main.js", "part.js"]) await Deno.writeTextFile(`${payload}/${file}`, "");
  const tar = new Deno.Command("tar", { args: ["-C", payload, "-czf", "-", "."] });
  const archive = (await tar.output()).stdout;
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", archive)).toHex();
  const start = await Deno.readTextFile(`${import.meta.dirname}/../../scripts/packed.sh`);
  const keep = await Deno.readTextFile(`${import.meta.dirname}/../../scripts/keep.sh`);
  const program = `${directory}/kv-little`;
  const head = new TextEncoder().encode(
    start.replace("# @KEEP@", () => keep).replace("@HASH@", hash).replace("@FLAGS@", "").replace(
      "@FILES@",
      "2",
    ),
  );
  await Deno.writeFile(program, new Uint8Array([...head, ...archive]), { mode: 0o755 });
  return program;
}

Deno.test("packed: of many first starts at once, none takes from another what it has unpacked", async () => {
  await using directory = await TempDirectory.make();
  const program = await packLittle(directory.path);
  for (let round = 0; round < 8; round++) {
    const cache = `${directory.path}/cache-${round}`;
    const runs = await Promise.all(Array.from({ length: 6 }, () => version(program, cache)));
    for (const run of runs) assertEquals(run, { code: 0, out: "kv 1\n", err: "" }, `round ${round}`);
    assertEquals([...Deno.readDirSync(`${cache}/kv`)].length, 1);
  }
});

Deno.test("packed: what is missing from the cache directory is put there again", async () => {
  await using directory = await TempDirectory.make();
  const program = await packLittle(directory.path);
  const whole = { code: 0, out: "kv 1\n", err: "" };
  for (const lost of ["", "main.js", "part.js", "deno"]) {
    if (lost !== "") await Deno.remove(`${directory.path}/kv/${hashIn(directory.path)}/${lost}`);
    assertEquals(await version(program, directory.path), whole, lost);
  }
});

Deno.test({
  name:
    "packed: any user runs what root has unpacked for all, as in the container image; no user runs another user's",
  ...needs("root"),
  async fn() {
    await using directory = await TempDirectory.make();
    const program = await packLittle(directory.path);
    await version(program, directory.path);
    await new Deno.Command("chmod", { args: ["-R", "a+rX", directory.path] }).output();
    const env = { XDG_CACHE_HOME: directory.path };
    const asUser = async () =>
      (await new Deno.Command(program, { uid: 1000, gid: 1000, env, cwd: "/" }).output()).code;
    assertEquals(await asUser(), 0);
    const unpacked = `${directory.path}/kv/${hashIn(directory.path)}`;
    await Deno.chmod(unpacked, 0o777);
    assertEquals(await asUser(), 6);
    await Deno.chmod(unpacked, 0o755);
    await Deno.chown(unpacked, 1001, 1001);
    assertEquals(await asUser(), 6);
  },
});

/** Name of the one directory that was unpacked. */
function hashIn(cache: string): string {
  return [...Deno.readDirSync(`${cache}/kv`)][0]!.name;
}

Deno.test("packed: it has the terms of Deno, of Lua and of every library", needs("packed"), async () => {
  const sections = (await runKv(["licenses"])).out.split(/^==== /m).slice(1);
  // Only tests use the Redis client, so the binary lacks it.
  const { "@redis/client": _, ...shipped } = config.imports;
  const libraries = Object.values(shipped).flatMap((target) => /^npm:(.[^@]*@)/.exec(target)?.[1] ?? []);
  for (const name of ["kv", "Deno", "Lua", ...libraries]) {
    assert(sections.some((text) => text.startsWith(name)), name);
  }
  for (const text of sections) assertMatch(text, /warrant/i);
});

Deno.test(
  "packed: a bug report names functions, and the files and lines of the source",
  needs("packed"),
  async () => {
    await using directory = await TempDirectory.make();
    await version(binary!, directory.path);
    const unpacked = `${directory.path}/kv/${hashIn(directory.path)}`;
    const bug = `${directory.path}/bug.js`;
    Deno.writeTextFileSync(
      bug,
      'performance.now = () => { Promise.reject(new Error("planted")); return 0; };',
    );
    const run = ["run", "--allow-all", "--no-config", "--preload", bug, `${unpacked}/main.js`];
    const server = ["server", "--bind", ownHost(1), "--addr", "127.0.0.1:", "--dir", directory.path];
    const { err } = await runKv([...run, ...server], { program: `${unpacked}/deno` });
    const [, line] = /at Object\.(?:every|monotonicMs) \(\S*\bcore\/platform\/system\.ts:(\d+):/.exec(err) ??
      [];
    const source = Deno.readTextFileSync(`${import.meta.dirname}/../../core/platform/system.ts`).split("\n");
    assertMatch(source[Number(line) - 1] ?? err, /performance\.now\(\)/);
  },
);

Deno.test(
  "packed: it renames no function at run time, and has no path of Deno's cache",
  needs("packed"),
  async () => {
    await using directory = await TempDirectory.make();
    await version(binary!, directory.path);
    const unpacked = `${directory.path}/kv/${hashIn(directory.path)}`;
    const files = [...Deno.readDirSync(unpacked)].map(({ name }) => name).filter((name) =>
      /\.js(\.map)?$/.test(name)
    );
    const having = (pattern: RegExp) =>
      files.filter((name) => pattern.test(Deno.readTextFileSync(`${unpacked}/${name}`)));
    assert(having(/\bmonotonicMs\b/).length > 0);
    assertEquals(having(/^var __name = |\.\.\/\S*\/npm\//m), []);
  },
);

Deno.test("the build does not take Deno for kv", async () => {
  await using directory = await TempDirectory.make();
  await Deno.symlink(Deno.execPath(), `${directory.path}/kv`);
  const program = `${import.meta.dirname}/../../scripts/check_binary`;
  const { code, err } = await runKv([`${directory.path}/kv`], { program });
  assertEquals(code, 1);
  assertMatch(err, /is not a working kv/);
});

Deno.test("packed: a server runs from a copy outside the cache, and a command from the cache", async () => {
  await using directory = await TempDirectory.make();
  const program = await packLittle(directory.path);
  const home = `${directory.path}/home`;
  /** The directories from which the runtime is told to load. */
  const placesOf = async (args: string[], env = {}) => {
    const { stderr } = await new Deno.Command(program, {
      args,
      clearEnv: true,
      env: { HOME: home, SHOW: "yes", ...env },
    })
      .output();
    const paths = new TextDecoder().decode(stderr).match(/\S+\/(main\.js|deno-dir)/g)!;
    assert(Deno.statSync(paths[1]!.replace("main.js", "part.js")).isFile);
    return [...new Set(paths.map((path) => path.split("/").slice(0, -2).join("/")))];
  };
  assertEquals(await placesOf(["get", "server"]), [`${home}/.cache/kv`]);
  for (const args of [["server"], ["data"], ["standby"], ["master"], ["redis"], ["--cfg", "x", "up"]]) {
    assertEquals(await placesOf(args), [`${home}/.local/state/kv-programs`]);
  }
  assertEquals(await placesOf(["server"], { STATE_DIRECTORY: `${home}/a:${home}/b` }), [
    `${home}/a/kv-programs`,
  ]);
  const unwritable = { XDG_STATE_HOME: program, TMPDIR: directory.path };
  assertEquals(await placesOf(["server"], unwritable), [`${directory.path}/kv-programs-${Deno.uid()}`]);
});

Deno.test("packed: another process parses the modules before a server's first start, and only then", async () => {
  await using directory = await TempDirectory.make();
  const runtime = '#!/bin/sh\nmkdir -p "$DENO_DIR" && echo "$1" >> "$HOME/calls"\n';
  const program = await packLittle(directory.path, runtime);
  for (const command of ["get", "server", "server"]) {
    await new Deno.Command(program, { args: [command], clearEnv: true, env: { HOME: directory.path } })
      .output();
  }
  assertEquals(Deno.readTextFileSync(`${directory.path}/calls`), "run\ncache\nrun\nrun\n");
});

Deno.test("packed: a server's start deletes the old copies that no server runs", async () => {
  await using directory = await TempDirectory.make();
  const program = await packLittle(directory.path);
  const programs = `${directory.path}/kv-programs`;
  const env = { XDG_CACHE_HOME: directory.path, XDG_STATE_HOME: directory.path, STATE_DIRECTORY: "" };
  const start = async () =>
    assert((await new Deno.Command(program, { args: ["server"], env }).output()).success);
  const copies = () => Array.from(Deno.readDirSync(programs), ({ name }) => name).toSorted();
  await start();
  const [own] = copies();
  for (const name of ["recent", "running", "unused"]) {
    Deno.mkdirSync(`${programs}/${name}/deno-dir`, { recursive: true });
  }
  for (const name of [own, "running", "unused"]) Deno.utimeSync(`${programs}/${name}`, 1, 1);
  using running = Deno.openSync(`${programs}/running`);
  running.lockSync(false);
  await start();
  assertEquals(copies(), [own, "recent", "running"]);
});
