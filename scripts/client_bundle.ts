/**
 * `client_bundle.ts DIRECTORY` writes the client as JavaScript, with its types: the files that package.json exports.
 *
 * There is one CommonJS bundle, which an ES module re-exports. An application that loads kv-client both ways therefore
 * gets one `KvError` class. The dependencies of package.json stay outside the bundle, so that users get their fixes.
 */

import manifest from "../package.json" with { type: "json" };
import * as client from "../core/client/package.ts";

const CLIENT = "core/client/package";
const HEADER = `// Generated from ${CLIENT}.ts by "scripts/build gen". Do not edit.\n`;

/**
 * Bundled into an ES module by esbuild, CommonJS code cannot load Node's modules unless there is a global `require`. Only
 * then, and only while it loads, the client provides one: for itself and for grpc-js.
 */
const LEND_REQUIRE = `const lendsRequire = (() => {
  try {
    require("node:process");
    return false;
  } catch {
    globalThis.require = (name) => process.getBuiltinModule(name);
    return true;
  }
})();
`;
const TAKE_REQUIRE_BACK = "if (lendsRequire) delete globalThis.require;\n";

async function bundle(): Promise<string> {
  const external = Object.keys(manifest.dependencies).map((name) => `--external=${name}`);
  const { success, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["bundle", "--quiet", "--platform=deno", "--format=cjs", ...external, `${CLIENT}.ts`],
    stderr: "inherit",
  }).output();
  if (!success) throw new Error("deno bundle failed; its message is above");
  const code = new TextDecoder().decode(stdout);
  const library = /^\/\/ .*\b(npm|node_modules)\/.*/m.exec(code)?.[0];
  if (library) throw new Error(`the client imports a library that package.json does not list: ${library}`);
  return code;
}

const directory = Deno.args[0]!;
const names = Object.keys(client).join(", ");
const types = Deno.readTextFileSync(`${CLIENT}.d.ts`);
const files = {
  // Node finds the named exports of a CommonJS file by reading its text. The last line is there for that.
  "index.cjs": `"use strict";\n${LEND_REQUIRE}${await bundle()}${TAKE_REQUIRE_BACK}` +
    `0 && (module.exports = { ${names} });\n`,
  "index.mjs": `export { ${names} } from "./index.cjs";\n`,
  // The default libraries of tsc lack AsyncDisposable.
  "index.d.cts": '/// <reference lib="esnext.disposable" />\n' + types,
  "index.d.mts": 'export * from "./index.cjs";\n',
};
Deno.mkdirSync(directory, { recursive: true });
for (const [name, text] of Object.entries(files)) {
  Deno.writeTextFileSync(`${directory}/${name}`, HEADER + text);
}
