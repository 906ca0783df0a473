/** The logins that `kv server` confirms before its node has started. */

import { assertEquals } from "@std/assert";
import { DeclaredUsers } from "../../../core/server/users.ts";
import { passwordOf } from "../../../core/acl/passwords.ts";
import { Credentials } from "../../../core/cluster/credentials.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { systemDisk } from "../../../core/platform/disk.ts";
import { ringToJson } from "../../../core/ring/document.ts";
import { clusterSettingsOf, createRing } from "../../../core/ring/ring.ts";
import { TempDirectory } from "../../e2e/harness/process.ts";

Deno.test("a starting server confirms its configured password, unless its saved ring has revoked that", async () => {
  await using directory = await TempDirectory.make();
  const startWith = (password: string) =>
    new DeclaredUsers({
      directory: directory.path,
      disk: systemDisk,
      isAlone: true,
      declared: [],
      password,
      credentials: new Credentials(password, false),
    });
  const acceptedBy = ({ logins }: DeclaredUsers) =>
    ["old", "present", "next"].filter((password) => logins.accepts("default", password));
  assertEquals(acceptedBy(startWith("old")), ["old"]);

  await startWith("old").rewritten([], undefined);
  const config = defaultConfig();
  const ring = createRing(clusterSettingsOf(config), "cluster", "writer", "nonce", { ...config, copies: 1 });
  const passwords = { isRequired: true, known: [{ ...passwordOf("present"), machines: ["a"] }] };
  Deno.mkdirSync(`${directory.path}/node`);
  Deno.writeTextFileSync(`${directory.path}/node/ring.json`, ringToJson({ ...ring, passwords }));
  assertEquals(acceptedBy(startWith("old")), ["present"]);
  assertEquals(acceptedBy(startWith("next")), ["present", "next"]);
});
