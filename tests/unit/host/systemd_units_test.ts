/** The systemd units of `scripts/systemd`. */

import { assert, assertStringIncludes } from "@std/assert";
import { readdirSync } from "node:fs";

const SCRIPTS = `${import.meta.dirname}/../../../scripts`;

Deno.test("systemd: each unit of a server sets the variables that a compiled kv cannot set itself", () => {
  const exports = Deno.readTextFileSync(`${SCRIPTS}/server_variables.sh`).matchAll(
    /export (\w+)="\$\{\w+:-(\w+)\}"/g,
  );
  const lines = Array.from(exports, ([, name, value]) => `\nEnvironment=${name}=${value}\n`);
  const units = readdirSync(`${SCRIPTS}/systemd`)
    .map((name) => ({ name, text: Deno.readTextFileSync(`${SCRIPTS}/systemd/${name}`) }))
    .filter(({ text }) => text.includes("ExecStart=/usr/local/bin/kv "));
  assert(lines.length > 0 && units.length > 0);
  for (const { name, text } of units) for (const line of lines) assertStringIncludes(text, line, name);
});
