/** Prints the licenses of all that bin/kv contains. It fails for a library whose license it cannot find. */

const PROJECT = `${import.meta.dirname}/..`;
const LICENSE_FILE = /^(licen[cs]e|copying|notice)/i;
const COPYRIGHT = /^\W*(Copyright (?:\(c\) )?\d{4}.{0,100})$/gim;

/** The output of `deno info --json`, as far as it is used. */
interface Graph {
  readonly modules: readonly { readonly npmPackage?: string }[];
  readonly npmPackages: Readonly<
    Record<string, { readonly dependencies: string[]; readonly localPath: string }>
  >;
}

interface Library {
  readonly id: string;
  readonly directory: string;
  /** An SPDX expression. */
  readonly license: string | undefined;
  readonly origin: string;
  /** Its license and notice files. Empty if it has none. */
  readonly text: string;
}

const own = Deno.readTextFileSync(`${PROJECT}/LICENSE`);
const mitTerms = own.slice(own.indexOf("Permission is"));
const mit = (notice: string) => `${notice}\n\n${mitTerms}`;

/** The packages that the program imports, and all that those depend on. */
function libraries(): Library[] {
  const options = { args: ["info", "--json", "main.ts"], cwd: PROJECT, stderr: "inherit" as const };
  const { success, stdout } = new Deno.Command(Deno.execPath(), options).outputSync();
  if (!success) throw new Error("deno info failed; its message is above");
  const { modules, npmPackages }: Graph = JSON.parse(new TextDecoder().decode(stdout));
  const ids = new Set(modules.flatMap(({ npmPackage }) => npmPackage ?? []));
  for (const id of ids) npmPackages[id]!.dependencies.forEach((dependency) => ids.add(dependency));
  return [...ids].sort().map((id) => {
    const directory = npmPackages[id]!.localPath;
    const read = (name: string) => Deno.readTextFileSync(`${directory}/${name}`);
    const { license, repository, homepage } = JSON.parse(read("package.json"));
    const names = Array.from(Deno.readDirSync(directory), ({ name }) => name).sort();
    const text = names.filter((name) => LICENSE_FILE.test(name)).map(read).join("\n");
    return { id, directory, license, origin: homepage ?? repository?.url ?? repository ?? "npm", text };
  });
}

function* copyrightsIn(directory: string): Generator<string> {
  for (const { name, isDirectory } of Deno.readDirSync(directory)) {
    const path = `${directory}/${name}`;
    if (isDirectory) yield* copyrightsIn(path);
    else if (name.endsWith(".js")) {
      yield* Deno.readTextFileSync(path).matchAll(COPYRIGHT).map(([, line]) => line!);
    }
  }
}

/** For a package without a license file: the notices in its code, and the terms of the license that it declares. */
function declaredText({ id, directory, license, origin }: Library, all: readonly Library[]): string {
  const terms = license === "MIT"
    ? mitTerms
    : license === "Apache-2.0"
    ? all.map(({ text }) => /^\s*Apache License.*END OF TERMS AND CONDITIONS/s.exec(text)?.[0]).find(Boolean)
    : undefined;
  if (terms === undefined) throw new Error(`${id} has no license file: add its terms to scripts/licenses.ts`);
  const notices = [...new Set(copyrightsIn(directory))].sort();
  return [
    `The package declares this license, and has no file for it. Its source: ${origin}`,
    ...notices,
    "",
    terms,
  ].join("\n");
}

/** kv runs only this hash of hash-wasm. Its terms stand at the top of its C source. */
function xxHashText(all: readonly Library[]): string {
  const { directory } = all.find(({ id }) => id.startsWith("hash-wasm@"))!;
  const [terms] = /Copyright.*?SUCH DAMAGE\./s.exec(Deno.readTextFileSync(`${directory}/src/xxhash3.c`))!;
  return terms.replaceAll(/^ \* ?/gm, "");
}

/** Snowball has the same three clauses as protobufjs, whose package has their text. */
function snowballText(all: readonly Library[]): string {
  const { text } = all.find(({ id }) => id.startsWith("protobufjs@"))!;
  const [terms] = /Redistribution and use.*?SUCH DAMAGE\./s.exec(text)!;
  const holders = [
    "2001, Dr Martin Porter",
    "2004,2005, Richard Boulton",
    "2013, Yoshiki Shibukawa",
    "2006-2025, Olly Betts",
  ];
  const notices = holders.map((holder) => `Copyright (c) ${holder}\n`).join("");
  return `${notices}All rights reserved.\n\n${terms.replace("its author,", "the Snowball project")}`;
}

const all = libraries();
const { deno, v8 } = Deno.version;
const sections = [
  ["kv (MIT)", own],
  [
    `Deno ${deno} (MIT)`,
    `${mit("Copyright 2018-2026 the Deno authors")}
Deno's executable includes V8 ${v8} (BSD-3-Clause), ICU, TypeScript and Rust crates. It is distributed
without their notices, which are in the sources that https://github.com/denoland/deno/tree/v${deno} names.`,
  ],
  // These are compiled into the WebAssembly module of wasmoon-lua5.1, whose package has only its own license.
  ["Lua 5.1.5 (MIT)", mit("Copyright (C) 1994-2012 Lua.org, PUC-Rio")],
  ["Emscripten and musl (MIT)", mit("Copyright the Emscripten authors\nCopyright Rich Felker, et al.")],
  ["xxHash (BSD-2-Clause)", xxHashText(all)],
  // These are compiled into the WebAssembly module of multilingual-stemmer.
  ["Snowball (BSD-3-Clause)", snowballText(all)],
  ["rust-stemmers (MIT)", mit("Copyright (c) 2017 Jakob Demler")],
  ["wasm-bindgen and cfg-if (MIT)", mit("Copyright (c) 2014 Alex Crichton")],
  // Its license names no copyright holder.
  ["once_cell (MIT)", mitTerms],
  ["dlmalloc-rs (MIT)", mit("Copyright Alex Crichton")],
  ["Rust's standard library (MIT)", mit("Copyright (c) The Rust Project Contributors")],
  ...all.map((each) =>
    [`${each.id} (${each.license ?? "see below"})`, each.text || declaredText(each, all)] as const
  ),
] as const;
console.log(sections.map(([title, text]) => `==== ${title}\n\n${text.trimEnd()}`).join("\n\n"));
