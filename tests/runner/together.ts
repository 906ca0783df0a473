/** Registers the tests of the files that its arguments name, so that `deno test` loads their imports only once. */

import { pathToFileURL } from "node:url";

const { test } = Deno;
let uses = 0;
// A function around `Deno.test` would make this file the place of every test in the reports.
Object.defineProperty(Deno, "test", {
  get() {
    uses++;
    return test;
  },
});

for (const file of Deno.args) {
  const usesBefore = uses;
  await import(pathToFileURL(file).href);
  if (uses === usesBefore) throw new Error(`${file} registers no test`);
}
