/** The structural rules of the source. Each function returns one line per violation. */

import type { Found, Source } from "./source.ts";
import { undeclaredTools } from "../../runner/tools.ts";

export const FILE_LINES_MAX = 800;
export const FUNCTION_LINES_MAX = 100;

/**
 * Which directory may import from which. Every edge points downwards, from commands to platform. `proto` is the
 * generated code. Anything not listed is forbidden.
 */
export const ALLOWED: Readonly<Record<string, readonly string[]>> = {
  "main.ts": ["commands", "core/platform"],
  "commands": [
    "core/host",
    "core/server",
    "core/acl",
    "core/console",
    "core/health",
    "core/archive",
    "core/remote",
    "core/bulk",
    "core/workload",
    "core/router",
    "core/frontend",
    "core/keyspace",
    "core/upgrade",
    "core/node",
    "core/master",
    "core/membership",
    "core/client",
    "core/check",
    "core/cluster",
    "core/coordination",
    "core/rpc",
    "core/ring",
    "core/tls",
    "core/platform",
    "proto",
  ],
  "core/host": [
    "core/server",
    "core/node",
    "core/membership",
    "core/master",
    "core/acl",
    "core/client",
    "core/cluster",
    "core/archive",
    "core/console",
    "core/remote",
    "core/bulk",
    "core/frontend",
    "core/coordination",
    "core/rpc",
    "core/ring",
    "core/tls",
    "core/overload",
    "core/platform",
    "proto",
  ],
  "core/server": [
    "core/remote",
    "core/bulk",
    "core/frontend",
    "core/router",
    "core/client",
    "core/upgrade",
    "core/node",
    "core/master",
    "core/membership",
    "core/cluster",
    "core/acl",
    "core/coordination",
    "core/ring",
    "core/tls",
    "core/platform",
    "proto",
  ],
  "core/upgrade": [
    "core/cluster",
    "core/storage",
    "core/coordination",
    "core/ring",
    "core/rpc",
    "core/platform",
  ],
  "core/node": [
    "core/acl",
    "core/txn",
    "core/keyspace",
    "core/cluster",
    "core/replication",
    "core/storage",
    "core/coordination",
    "core/rpc",
    "core/ring",
    "core/overload",
    "core/platform",
    "proto",
  ],
  "core/membership": [
    "core/cluster",
    "core/coordination",
    "core/rpc",
    "core/ring",
    "core/tls",
    "core/platform",
    "proto",
  ],
  "core/master": [
    "core/acl",
    "core/cluster",
    "core/coordination",
    "core/rpc",
    "core/ring",
    "core/tls",
    "core/platform",
    "proto",
  ],
  "core/replication": [
    "core/keyspace",
    "core/storage",
    "core/rpc",
    "core/ring",
    "core/overload",
    "core/platform",
    "proto",
  ],
  "core/acl": ["core/keyspace", "core/ring", "core/tls", "core/platform", "proto"],
  "core/client": ["core/rpc", "core/ring", "core/tls", "core/platform", "proto"],
  "core/cluster": [
    "core/acl",
    "core/coordination",
    "core/rpc",
    "core/ring",
    "core/tls",
    "core/platform",
    "proto",
  ],
  "core/txn": [
    "core/acl",
    "core/replication",
    "core/keyspace",
    "core/storage",
    "core/rpc",
    "core/ring",
    "core/platform",
    "proto",
  ],
  "core/archive": [
    "core/bulk",
    "core/master",
    "core/client",
    "core/keyspace",
    "core/rpc",
    "core/ring",
    "core/platform",
    "proto",
  ],
  "core/health": ["core/client", "core/ring", "core/tls", "core/platform", "proto"],
  "core/console": [
    "core/health",
    "core/archive",
    "core/frontend",
    "core/bulk",
    "core/router",
    "core/client",
    "core/cluster",
    "core/keyspace",
    "core/rpc",
    "core/ring",
    "core/tls",
    "core/platform",
    "proto",
  ],
  "core/remote": [
    "core/bulk",
    "core/rdb",
    "core/frontend",
    "core/router",
    "core/client",
    "core/keyspace",
    "core/rpc",
    "core/ring",
    "core/tls",
    "core/platform",
    "proto",
  ],
  "core/bulk": [
    "core/txn",
    "core/acl",
    "core/rdb",
    "core/router",
    "core/client",
    "core/keyspace",
    "core/rpc",
    "core/ring",
    "core/platform",
    "proto",
  ],
  "core/workload": ["core/check", "core/client", "core/platform"],
  "core/router": ["core/client", "core/keyspace", "core/rpc", "core/ring", "core/platform", "proto"],
  "core/frontend": [
    "core/acl",
    "core/rdb",
    "core/router",
    "core/client",
    "core/keyspace",
    "core/rpc",
    "core/ring",
    "core/tls",
    "core/overload",
    "core/platform",
    "proto",
  ],
  "core/keyspace": ["core/ring", "core/lua", "core/rdb", "core/platform", "proto"],
  "core/rdb": ["core/platform"],
  "core/lua": ["core/platform"],
  "core/check": ["core/platform"],
  "core/storage": ["core/keyspace", "core/ring", "core/platform", "proto"],
  "core/coordination": ["core/tls", "core/platform"],
  "core/rpc": ["core/tls", "core/overload", "core/platform", "proto"],
  "core/ring": ["core/tls", "core/platform", "proto"],
  "core/tls": ["core/platform"],
  "core/overload": ["core/platform"],
  "core/platform": ["package.json"],
  "proto": ["core/platform"],
};

/** Only these files may use the real world. All other logic of `core` gets it through the ports. */
const WORLDLY = [
  "core/host/",
  "core/platform/",
  "core/rpc/",
  "core/tls/",
  "core/archive/format/cipher.ts",
  "core/archive/store/http_client.ts",
  "core/archive/store/shared_files.ts",
  "core/coordination/zookeeper",
  "core/remote/endpoint_tls.ts",
  "core/remote/etcd/source.ts",
  "core/remote/replicaof/system.ts",
  "core/remote/socket.ts",
];
/** The clocks and timers of the runtime. `core/host` may use the rest of the real world, but not these. */
const TIME = /\b(Date|performance\.now|setTimeout|setInterval|setImmediate|AbortSignal)\b/;
/** The simulation runs this code, which has real ports close at hand. It gets them from its caller. */
const NEAR_REAL_PORTS = ["core/remote/replicaof/", "core/server/"];
const REAL_PORTS = new Set([
  "core/client/connect.ts",
  "core/platform/disk.ts",
  "core/platform/system.ts",
  "core/remote/endpoint_tls.ts",
  "core/remote/redis/connection.ts",
  "core/remote/replicaof/system.ts",
  "core/remote/socket.ts",
]);
/** Modules of Node that only compute. */
const PURE_MODULES = new Set(["node:buffer", "node:zlib"]);

/** The key of {@link ALLOWED} that a file belongs to; undefined for tests and scripts. */
export function directoryOf(path: string): string | undefined {
  return Object.keys(ALLOWED).find((directory) => path === directory || path.startsWith(`${directory}/`));
}

/** The file that a relative import leads to; undefined for packages. */
export function targetOf(path: string, specifier: string): string | undefined {
  if (!specifier.startsWith(".")) return undefined;
  return new URL(specifier, `file:///${path}`).pathname.slice(1);
}

export function forbiddenImports({ path, imports }: Source): string[] {
  const directory = directoryOf(path);
  if (directory === undefined) return [];
  return imports.flatMap(({ specifier, line }) => {
    const target = targetOf(path, specifier);
    if (target === undefined) return [];
    const to = directoryOf(target) ?? target;
    if (to === directory || ALLOWED[directory]!.includes(to)) return [];
    return [`${path}:${line} imports ${specifier}: ${directory} may not import from ${to}`];
  });
}

/** Files that import each other in a cycle; an import of types counts, too. */
export function importCircles(sources: readonly Source[]): string[] {
  const targets = new Map(sources.map(({ path, imports }) => [
    path,
    imports.flatMap(({ specifier }) => targetOf(path, specifier) ?? []),
  ]));
  const circles: string[] = [];
  const done = new Set<string>();
  const visit = (path: string, trail: readonly string[]): void => {
    const seenAt = trail.indexOf(path);
    if (seenAt >= 0) {
      circles.push([...trail.slice(seenAt), path].join(" -> "));
      return;
    }
    if (done.has(path)) return;
    for (const next of targets.get(path) ?? []) visit(next, [...trail, path]);
    done.add(path);
  };
  for (const { path } of sources) visit(path, []);
  return circles;
}

export function tooLong(source: Source): string[] {
  const { path, lineCount, functions } = source;
  const complaints = lineCount > FILE_LINES_MAX
    ? [`${path} has ${lineCount} lines, over ${FILE_LINES_MAX}`]
    : [];
  for (const each of functions) {
    const lines = path.startsWith("tests/") ? ownLines(each, functions) : each.lineCount;
    if (lines > FUNCTION_LINES_MAX) {
      complaints.push(`${path}:${each.line} ${each.what} has ${lines} lines, over ${FUNCTION_LINES_MAX}`);
    }
  }
  return complaints;
}

/** Lines outside of inner functions: a function of a test that only lists cases may be long. */
function ownLines(outer: Source["functions"][number], functions: Source["functions"]): number {
  const inside = new Set<number>();
  const endOf = (each: Source["functions"][number]) => each.line + each.lineCount - 1;
  for (const inner of functions) {
    if (inner === outer || inner.line < outer.line || endOf(inner) > endOf(outer)) continue;
    for (let line = inner.line + 1; line < endOf(inner); line++) inside.add(line);
  }
  return outer.lineCount - inside.size;
}

export function uncontrolledWorld({ path, world, imports }: Source): string[] {
  if (path.startsWith("core/host/")) {
    return world.filter(({ what }) => TIME.test(what)).map((each) =>
      `${at(path, each)} goes past the clock's port`
    );
  }
  if (!path.startsWith("core/") || WORLDLY.some((prefix) => path.startsWith(prefix))) return [];
  const isReal = (specifier: string) =>
    specifier.startsWith("node:")
      ? !PURE_MODULES.has(specifier)
      : NEAR_REAL_PORTS.some((prefix) => path.startsWith(prefix)) &&
        REAL_PORTS.has(targetOf(path, specifier) ?? "");
  const modules = imports.filter(({ specifier, typeOnly }) => !typeOnly && isReal(specifier));
  return [
    ...world.map((each) => `${at(path, each)} goes past the ports`),
    ...modules.map(({ specifier, line }) => `${path}:${line} ${specifier} goes past the ports`),
  ];
}

export function anyTypes({ path, anys }: Source): string[] {
  const isOurs = /^(core|commands)\/|^main\.ts$/.test(path) && !path.endsWith(".d.ts");
  return isOurs ? anys.map((each) => `${at(path, each)} is no type`) : [];
}

export function undocumented({ path, undocumented }: Source): string[] {
  return path.startsWith("core/") ? undocumented.map((each) => `${at(path, each)} has no docstring`) : [];
}

/** Refuses names that mean nothing to a reader who has only the project. `exists` knows its documents. */
export function outsideMentions(path: string, text: string, exists: (path: string) => boolean): string[] {
  const complaints: string[] = [];
  for (const [i, line] of text.split("\n").entries()) {
    const place = `${path}:${i + 1}`;
    const home = /(?<![\w.$}/-])\/(home|root|work|Users)\/[\w.-]+/.exec(line)?.[0];
    if (home !== undefined) complaints.push(`${place} ${home}: a path of one machine`);
    for (const [document] of line.matchAll(/[\w./-]*\w\.md\b/g)) {
      const directory = path.includes("/") ? path.slice(0, path.lastIndexOf("/")) : ".";
      if (!exists(document) && !exists(`${directory}/${document}`)) {
        complaints.push(`${place} ${document}: the project has no such document`);
      }
    }
    const ticket = /\b(issue|ticket)s? #?\d+/i.exec(line)?.[0];
    if (ticket !== undefined) complaints.push(`${place} "${ticket}": say what it is about`);
  }
  return complaints;
}

/** Refuses names of source files that the project does not have, in documents and comments. */
export function missingFiles(path: string, text: string, files: readonly string[]): string[] {
  const complaints: string[] = [];
  for (const [i, line] of text.split("\n").entries()) {
    const prose = path.endsWith(".md") ? line : /(?:^ *\*|\/\*\*|\/\/ )(.*)/.exec(line)?.[1] ?? "";
    for (const [name] of prose.matchAll(/\w[\w./-]*\.ts\b/g)) {
      if (files.some((file) => `/${file}`.endsWith(`/${name}`))) continue;
      complaints.push(`${path}:${i + 1} ${name}: the project has no such file`);
    }
  }
  return complaints;
}

function at(path: string, { what, line }: Found): string {
  return `${path}:${line} ${what}`;
}

/** Refuses links to files and headings that do not exist. `read` gives undefined for a missing file. */
export function brokenLinks(path: string, read: (path: string) => string | undefined): string[] {
  const anchorOf = (heading: string) => heading.toLowerCase().replace(/[^\w -]/g, "").replaceAll(" ", "-");
  return [...read(path)!.matchAll(/\]\(([^):#\s]*)(?:#([^)]+))?\)/g)].flatMap(([link, file, anchor]) => {
    const text = read(file ? targetOf(path, `./${file}`)! : path);
    if (text === undefined) return [`${path} ${link}: no such file`];
    const anchors = [...text.matchAll(/^#+ (.*)/gm)].map(([, heading]) => anchorOf(heading!));
    return anchor === undefined || anchors.includes(anchor) ? [] : [`${path} ${link}: no such heading`];
  });
}

/** A test is skipped only through `needs`, and asks for each tool that it uses. */
export function unexplainedSkips(path: string, text: string): string[] {
  if (!/^tests\/(?!unit\/tidy\/).*_test\.ts$/.test(path)) return [];
  const complaints = undeclaredTools(text).map((tool) => `${path} lacks needs("${tool}")`);
  if (/\bignore: |^ *Deno\.test\.ignore\b/m.test(text)) complaints.push(`${path} skips without needs()`);
  return complaints.map((complaint) => `${complaint}; see tests/runner/tools.ts`);
}

export function packedStatements({ path, packed }: Source): string[] {
  return packed.map(({ what, line }) => `${path}:${line} uses ${what}: see the house rules in CONTRIBUTING`);
}
