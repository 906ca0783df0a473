/** Registers the tests of the files that its arguments name, so that `deno test` loads their imports only once. */

import { pathToFileURL } from "node:url";

for (const file of Deno.args) await import(pathToFileURL(file).href);
