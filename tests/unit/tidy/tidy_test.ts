/**
 * Enforces the structure of the source: layers, sizes, ports, types and directories. Each rule is also shown to
 * fail.
 */

import { assertEquals } from "@std/assert";
import { importsAgainstLevels, importsPastEntries, LEVELS } from "./levels.ts";
import {
  ALLOWED,
  anyTypes,
  brokenLinks,
  FILE_LINES_MAX,
  forbiddenImports,
  FUNCTION_LINES_MAX,
  importCircles,
  missingFiles,
  outsideMentions,
  packedStatements,
  tooLong,
  uncontrolledWorld,
  undocumented,
  unexplainedSkips,
} from "./rules.ts";
import { readSource, type Source } from "./source.ts";

const ROOT = new URL("../../../", import.meta.url);

const DIRECTORIES = new Set(["commands", "core", "proto", "scripts", "tests"]);
const FILES = new Set([
  "LICENSE",
  "README.md",
  "cfg.yaml",
  "deno.json",
  "deno.lock",
  "main.ts",
  "package.json",
]);

/** Top-level names that git ignores. */
const IGNORED = new Set(
  Deno.readTextFileSync(new URL(".gitignore", ROOT)).split("\n").map((line) => line.replaceAll("/", "")),
);

function* filesBelow(directory: string): Generator<string> {
  for (const { name, isDirectory } of Deno.readDirSync(new URL(`${directory}/`, ROOT))) {
    const path = `${directory}/${name}`;
    if (isDirectory) yield* filesBelow(path);
    else yield path;
  }
}

function read(path: string): string {
  return Deno.readTextFileSync(new URL(path, ROOT));
}

function exists(path: string): boolean {
  try {
    return Deno.statSync(new URL(path.replace(/^\/+/, ""), ROOT)).isFile;
  } catch {
    return false;
  }
}

const OURS = [...DIRECTORIES, ".github"].flatMap((directory) => [...filesBelow(directory)]).concat(
  [...FILES].filter(exists),
)
  .filter((path) => !/^(proto\/(gen|google|grpc)|core\/client\/gen)\//.test(path)).sort();
const SOURCES = OURS.filter((path) => path.endsWith(".ts")).map((path) => readSource(path, read(path)));

/** Parses the text as if it were a file of the project. */
function sourceOf(path: string, text: string): Source {
  return readSource(path, text);
}

function check(what: string, complaints: readonly string[]): void {
  assertEquals(complaints, [], `${what}:\n${complaints.join("\n")}\n`);
}

Deno.test("tidy: tests declare their tools, and skip in no other way", () => {
  check("skips", SOURCES.flatMap(({ path }) => unexplainedSkips(path, read(path))));
  const texts = ["{ ignore: true }", "Ensemble.start()", 'needs("git", "zookeeper"); Ensemble.start()'];
  assertEquals(texts.map((text) => unexplainedSkips("tests/e2e/a_test.ts", text).length), [1, 1, 0]);
  const second = 'Deno.test("a", needs("history"), a);\nDeno.test("b", () => {\n\n  checkOut();\n});';
  assertEquals(unexplainedSkips("tests/e2e/a_test.ts", second).length, 1);
});

Deno.test("tidy: imports point downwards", () => {
  check("imports", SOURCES.flatMap(forbiddenImports));
});

Deno.test("tidy: no upward, sideways or outside import is overlooked", () => {
  const complaints = (path: string, text: string) => forbiddenImports(sourceOf(path, text)).length;
  assertEquals(complaints("core/platform/a.ts", 'import { b } from "../ring/b.ts";'), 1);
  assertEquals(complaints("core/storage/a.ts", 'import type { B } from "../cluster/b.ts";'), 1);
  assertEquals(complaints("core/client/a.ts", 'export * from "../cluster/b.ts";'), 1);
  assertEquals(complaints("core/cluster/a.ts", 'const b = await import("../../../commands/b.ts");'), 1);
  assertEquals(complaints("core/ring/a.ts", 'export { b } from "../../tests/b.ts";'), 1);
  assertEquals(complaints("core/ring/a.ts", 'import { b } from "../platform/b.ts"; import c from "c";'), 0);
});

Deno.test("tidy: imports between subfolders point downwards", () => {
  check("levels", SOURCES.flatMap(importsAgainstLevels));
  const complaints = (path: string, specifier: string) =>
    importsAgainstLevels(sourceOf(path, `import type { B } from "${specifier}";`)).length;
  assertEquals(complaints("core/keyspace/search/query/a.ts", "../../redis/b.ts"), 1);
  assertEquals(complaints("core/keyspace/json/a.ts", "../bloom/b.ts"), 1);
  assertEquals(complaints("core/keyspace/a.ts", "./tree/b.ts"), 1);
  assertEquals(complaints("core/keyspace/new/a.ts", "../b.ts"), 1);
  assertEquals(complaints("commands/import/a.ts", "../server/b.ts"), 1);
  assertEquals(complaints("commands/admin/a.ts", "../b.ts"), 1);
  assertEquals(complaints("core/keyspace/redis/geo/a.ts", "../../geo/b.ts"), 0);
  assertEquals(complaints("core/keyspace/redis/geo/a.ts", "../b.ts"), 0);
  assertEquals(complaints("commands/a.ts", "./server/b.ts"), 0);
});

Deno.test("tidy: the table of levels names each subfolder once, and no other", () => {
  for (const [directory, levels] of Object.entries(LEVELS)) {
    const below = SOURCES.map(({ path }) => path).filter((path) => path.startsWith(`${directory}/`));
    const subfolders = below.map((path) => path.slice(directory.length + 1).split("/"))
      .map(([first, ...rest]) => rest.length === 0 ? "." : first);
    assertEquals(levels.flat().sort(), [...new Set(subfolders)].sort(), directory);
  }
});

Deno.test("tidy: the search engine is imported only through its entry", () => {
  check("entries", SOURCES.flatMap(importsPastEntries));
  const complaints = (path: string, specifier: string) =>
    importsPastEntries(sourceOf(path, `import { b } from "${specifier}";`)).length;
  assertEquals(complaints("core/node/a.ts", "../keyspace/search/index/b.ts"), 1);
  assertEquals(complaints("core/node/a.ts", "../keyspace/search/engine.ts"), 0);
  assertEquals(complaints("core/keyspace/search/a.ts", "./index/b.ts"), 0);
});

Deno.test("tidy: the table of allowed imports has no cycle", () => {
  const reached = (from: string, seen: Set<string>): Set<string> => {
    for (const next of ALLOWED[from] ?? []) if (!seen.has(next)) reached(next, seen.add(next));
    return seen;
  };
  for (const directory of Object.keys(ALLOWED)) {
    assertEquals(reached(directory, new Set()).has(directory), false, directory);
  }
});

Deno.test("tidy: every directory of core is in the table of allowed imports", () => {
  const directories = [...Deno.readDirSync(new URL("core/", ROOT))].filter(({ isDirectory }) => isDirectory);
  check(
    "directories of core",
    directories.map(({ name }) => `core/${name}`).filter((directory) => !(directory in ALLOWED)),
  );
});

Deno.test("tidy: there is no import cycle", () => {
  check("circles", importCircles(SOURCES));
  const a = sourceOf("core/ring/a.ts", 'import "./b.ts";');
  for (const back of ['export * from "./a.ts";', 'import type { A } from "./a.ts";']) {
    const b = sourceOf("core/ring/b.ts", back);
    assertEquals(importCircles([a, b]), ["core/ring/a.ts -> core/ring/b.ts -> core/ring/a.ts"]);
  }
  assertEquals(importCircles([a, sourceOf("core/ring/b.ts", 'import "./c.ts";')]), []);
});

Deno.test(`tidy: files have at most ${FILE_LINES_MAX} lines, functions ${FUNCTION_LINES_MAX}`, () => {
  check("sizes", SOURCES.flatMap(tooLong));
  const body = (lines: number) => `class A {\n  m() {\n${"    a();\n".repeat(lines - 2)}  }\n}\n`;
  assertEquals(tooLong(sourceOf("a.ts", body(FUNCTION_LINES_MAX))), []);
  assertEquals(tooLong(sourceOf("a.ts", body(FUNCTION_LINES_MAX + 1))), ["a.ts:2 m has 101 lines, over 100"]);
  const cases = `function all() {\n${`  it(() => {\n${"    a();\n".repeat(70)}  });\n`.repeat(2)}}\n`;
  assertEquals(
    [tooLong(sourceOf("tests/a.ts", cases)).length, tooLong(sourceOf("core/a.ts", cases)).length],
    [
      0,
      1,
    ],
  );
  assertEquals(tooLong(sourceOf("tests/a.ts", body(FUNCTION_LINES_MAX + 1))).length, 1);
  assertEquals(tooLong(sourceOf("a.ts", "a();\n".repeat(FILE_LINES_MAX + 1))).length, 1);
});

Deno.test("tidy: logic reaches the outside world only through the ports", () => {
  check("world", SOURCES.flatMap(uncontrolledWorld));
  const ways = [
    "Date.now();",
    "new Date();",
    "performance.now();",
    "Math.random();",
    "crypto.randomUUID();",
    "setTimeout(f, 1);",
    "const later = setInterval;",
    "globalThis.setTimeout(f, 1);",
    'Deno.readFile("a");',
    'fetch("a");',
    'import { open } from "node:fs";',
    'import process from "node:process";',
  ];
  for (const way of ways) assertEquals(uncontrolledWorld(sourceOf("core/storage/a.ts", way)).length, 1, way);
  for (
    const fine of [
      "new Date(5);",
      "a.setTimeout(1);",
      "clock.after(1, f);",
      'import { crc32 } from "node:zlib";',
    ]
  ) {
    assertEquals(uncontrolledWorld(sourceOf("core/storage/a.ts", fine)), []);
  }
  assertEquals(uncontrolledWorld(sourceOf("core/platform/a.ts", ways.join("\n"))), []);
  const inHost = (text: string) => uncontrolledWorld(sourceOf("core/host/a.ts", text)).length;
  for (const way of ["Date.now();", "performance.now();", "setTimeout(f, 1);", "AbortSignal.timeout(1);"]) {
    assertEquals(inHost(way), 1, way);
  }
  assertEquals(inHost('Deno.readFile("a"); systemClock.after(1, f);'), 0);
  const realClock = 'import { systemClock } from "../../platform/system.ts";';
  assertEquals(uncontrolledWorld(sourceOf("core/remote/replicaof/a.ts", realClock)).length, 1);
});

Deno.test("tidy: no statement does the work of several", () => {
  check("packed", SOURCES.flatMap(packedStatements));
  const complaints = (text: string) => packedStatements(sourceOf("core/ring/a.ts", text)).length;
  for (
    const text of ["const a = 1, b = 2;", "const [a, b] = [1, 2];", "[a, b] = [b, 0];", "f(() => (g(), 1));"]
  ) {
    assertEquals(complaints(text), 1, text);
  }
  for (
    const text of ["for (let i = 0, j = 9; i < j; i++, j--);", "[a, b] = [b, a];", "const [a, b] = pair;"]
  ) {
    assertEquals(complaints(text), 0, text);
  }
});

Deno.test("tidy: && is not mixed with || without parentheses", () => {
  const complaints = (text: string) => packedStatements(sourceOf("core/ring/a.ts", text)).length;
  assertEquals(complaints("a && b || c;"), 1);
  assertEquals(complaints("a || b && c;"), 1);
  assertEquals(complaints("(a && b) || c || (d && e);"), 0);
  assertEquals(complaints("a && (b || c);"), 0);
});

Deno.test("tidy: nothing is typed any", () => {
  check("types", SOURCES.flatMap(anyTypes));
  assertEquals(anyTypes(sourceOf("core/ring/a.ts", "\nlet a: any[];")), ["core/ring/a.ts:2 any is no type"]);
  const ignore = "// deno-lint-ignore no-explicit-any";
  assertEquals(anyTypes(sourceOf("core/ring/a.ts", `${ignore}\nlet a: any;`)).length, 1);
  assertEquals(anyTypes(sourceOf("core/ring/a.ts", `${ignore} -- untyped package\nlet a: any;`)), []);
});

Deno.test("tidy: exported functions and classes of core have docstrings", () => {
  check("docstrings", SOURCES.flatMap(undocumented));
  const text =
    "a();\n/** a */\nexport class A {}\n/* b */\nexport function b() {}\n// c\nexport class C {}\nfunction d() {}\n";
  assertEquals(undocumented(sourceOf("core/ring/a.ts", text)).map((line) => line.split(" ")[1]), ["b", "C"]);
  assertEquals(undocumented(sourceOf("core/ring/a.ts", `/** All about b. */\n\n${text}`)), []);
});

Deno.test("tidy: the top level has only what is agreed", () => {
  const strange = [...Deno.readDirSync(ROOT)].filter(({ name, isDirectory }) =>
    !name.startsWith(".") && !IGNORED.has(name) && !(isDirectory ? DIRECTORIES : FILES).has(name)
  );
  check("top level", strange.map(({ name }) => name));
});

Deno.test("tidy: .github/CONTRIBUTING.md names every task of deno.json", () => {
  const { tasks } = JSON.parse(read("deno.json")) as { tasks: Record<string, string> };
  const named = new Set(
    [...read(".github/CONTRIBUTING.md").matchAll(/`([\w:]+)[^`]*`/g)].map(([, name]) => name),
  );
  const isAlias = (name: string) => tasks[name]!.startsWith("deno task ");
  check("tasks", Object.keys(tasks).filter((name) => !named.has(name) && !isAlias(name)));
});

Deno.test("tidy: all that is mentioned belongs to the project", () => {
  const texts = OURS.filter((path) => !["deno.lock", "tests/unit/tidy/tidy_test.ts"].includes(path));
  check("mentions", texts.flatMap((path) => outsideMentions(path, read(path), exists)));
  const complaints = (line: string) =>
    outsideMentions("core/a.ts", line, (path) => path === "core/README.md").length;
  for (const line of ["// see NOTES.md", "// /home/me/kv", "// as issue 7 says"]) {
    assertEquals(complaints(line), 1, line);
  }
  for (const line of ["// see README.md", "// core/README.md", "`${root}/work/a`", "// an issue"]) {
    assertEquals(complaints(line), 0, line);
  }
});

Deno.test("tidy: every source file that a document or comment names exists", () => {
  // The first document also names files that its reader writes.
  const texts = OURS.filter((path) => /\.(ts|md)$/.test(path) && path !== "README.md");
  check("files", texts.flatMap((path) => missingFiles(path, read(path), OURS)));
  const complaints = (path: string, line: string) => missingFiles(path, line, ["core/ring/keys.ts"]).length;
  assertEquals(complaints("README.md", "see `ring/keys.ts`, `keys.ts` and `core/ring/keys.ts`"), 0);
  assertEquals(complaints("README.md", "see `core/keys.ts` and `eys.ts`"), 2);
  for (const begin of ["//", "/**", " *"]) {
    assertEquals(complaints("core/a.ts", `${begin} see lost.ts`), 1, begin);
  }
  assertEquals(complaints("core/a.ts", 'import "./lost.ts";'), 0);
});

Deno.test("tidy: every link leads somewhere, and the index leads to every page of the manual", () => {
  const pages = OURS.filter((path) => path.endsWith(".md"));
  check("links", pages.flatMap((page) => brokenLinks(page, (path) => exists(path) ? read(path) : undefined)));
  const manual = pages.filter((page) => page.startsWith("commands/manual/"));
  const index = read("commands/manual/README.md");
  const names = manual.map((page) => page.slice("commands/manual/".length));
  check("pages", names.filter((name) => name !== "README.md" && !index.includes(`(${name})`)));
  const text = "## From 0.1\n[a](#from-01) [b](../a/b.md) [c](c.md) [d](b.md#from)";
  assertEquals(brokenLinks("a/b.md", (path) => path === "a/b.md" ? text : undefined), [
    "a/b.md ](c.md): no such file",
    "a/b.md ](b.md#from): no such heading",
  ]);
});

Deno.test("tidy: each message that the troubleshooting page quotes is in the source", () => {
  const quoted = [...read("commands/manual/troubleshooting.md").matchAll(/^\| `([^`]+)`/gm)].map(([, text]) =>
    text!
  );
  const source = OURS.filter((path) => /^(core|commands)\/.*\.ts$/.test(path)).map(read).join("\n");
  assertEquals(quoted.length > 20, true);
  check("messages", quoted.filter((text) => !source.includes(text)));
});
