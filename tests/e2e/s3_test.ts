/** The store in a bucket, against a real MinIO. tests/unit/archive/s3_test.ts has what MinIO cannot show. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { IdentityProvider } from "./harness/identity_provider.ts";
import { Minio } from "./harness/minio.ts";
import { eventually, runKv, TempDirectory } from "./harness/process.ts";
import { ownHost, ServerMachine } from "./harness/servers.ts";
import { needs } from "../runner/tools.ts";
import { checkStore } from "../unit/archive/store_contract.ts";
import { KvError } from "../../core/platform/errors.ts";
import { systemRandom } from "../../core/platform/system.ts";

Deno.test("s3: MinIO over HTTPS", needs("minio"), async (t) => {
  await using provider = new IdentityProvider();
  await using minio = await Minio.start({ tls: true, settings: provider.minioVariables });

  await t.step("it is a store, also under a prefix that must be escaped", async () => {
    await checkStore(minio.store(minio.url("prod")));
    await checkStore(minio.store(minio.url("pro")));
    await checkStore(minio.store(minio.url("a b+c/100%/ü&<'(=)")));
  });

  await t.step("a large object comes back whole, or in part", async () => {
    const store = minio.store(minio.url("large"));
    const content = new Uint8Array(9 << 20);
    content.set(systemRandom.bytes(1000), content.length - 1000);
    assert(await store.create("log/1", content));
    // The store may refuse, and hang up, before it has read the request.
    assertEquals(await store.create("log/1", content), false);
    assertEquals((await store.get("log/1"))!.subarray(content.length - 1000), content.subarray(-1000));
    assertEquals((await store.get("log/1", 100))!.length, 100);
  });

  await t.step("a wrong bucket, secret or certificate is an error, and never an empty store", async () => {
    const url = minio.url("prod");
    const cases = [
      [minio.store("s3://other/prod"), "Create the bucket"],
      [minio.store(url, { AWS_SECRET_ACCESS_KEY: "wrong" }), "Check AWS_SECRET_ACCESS_KEY"],
      [minio.store(url, { AWS_ACCESS_KEY_ID: "wrong" }), "Check AWS_ACCESS_KEY_ID"],
      [minio.store(url, { AWS_CA_BUNDLE: "" }), "name that in AWS_CA_BUNDLE"],
    ] as const;
    for (const [store, message] of cases) {
      await assertRejects(() => store.list("log/", "", 1), KvError, message);
      await assertRejects(() => store.get("log/0"), KvError, message);
      await assertRejects(() => store.create("log/0", new Uint8Array(1)), KvError, message);
    }
  });

  await t.step("a web identity gets credentials from its STS", async () => {
    await using directory = await TempDirectory.make();
    const path = `${directory.path}/token`;
    const keys = { AWS_ACCESS_KEY_ID: "", AWS_SECRET_ACCESS_KEY: "" };
    const store = minio.store(minio.url("role"), {
      ...keys,
      AWS_WEB_IDENTITY_TOKEN_FILE: path,
      AWS_ROLE_ARN: provider.role,
    });
    Deno.writeTextFileSync(path, "invalid");
    await assertRejects(() => store.nowMs(), KvError, "has given no credentials");
    Deno.writeTextFileSync(path, provider.token());
    await eventually("MinIO knows the provider", () => store.create("log/1", new Uint8Array(1)));
  });

  await t.step("a server archives there, and kv's commands find and read that", async () => {
    await using directory = await TempDirectory.make();
    const options = { cwd: directory.path, via: minio.via };
    const host = ownHost(1);
    const url = minio.url("server");
    await using server = new ServerMachine(
      ["--bind", host, "--addr", `${host}:9666`, "--archive", url],
      options,
    );
    const kv = async (...args: string[]) => {
      const { code, out, err } = await runKv([...args, "--addr", host], options);
      assertEquals(code, 0, err);
      return out;
    };
    await server.replies("SET greeting hello", /^\+OK$/);
    await kv("archive", "mark", "greeted");
    assertMatch(await kv("history", "greeting"), /\thello\n$/);
    assertMatch(await kv("archive", "verify", url), /^complete: .* 1 key\), /);
  });
});
