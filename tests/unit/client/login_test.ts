/** The options that choose the data or the login: each takes effect, or is refused. */

import { assertEquals, assertRejects, assertStringIncludes, assertThrows } from "@std/assert";
import { credentialsOf } from "../../../core/client/login.ts";
import { connect, KvError } from "../../../core/client/package.ts";
import { PackageWorld } from "./package_world.ts";

const TLS = { isServer: false };

Deno.test("a password is presented as it is without TLS, and with its user's name over TLS", () => {
  assertEquals(credentialsOf({ password: "s3" }, undefined), { password: "s3" });
  assertEquals(credentialsOf({ password: "s3" }, TLS), { token: "default:s3" });
  assertEquals(credentialsOf({ user: "a:b", password: "é 1" }, TLS), { token: "a%3ab:%c3%a9%201" });
  assertEquals(credentialsOf({ token: "t" }, TLS), { token: "t" });
});

Deno.test("a login that servers would ignore is refused", async () => {
  assertThrows(() => credentialsOf({ user: "ann" }, TLS), Error, "needs the option password");
  assertThrows(() => credentialsOf({ password: "s3", token: "t" }, TLS), Error, "cannot be combined");
  assertThrows(() => credentialsOf({ user: "ann", password: "s3" }, { isServer: true }), Error, "all rights");
  await using kv = connect("127.0.0.1:1", { tls: "off", user: "ann", password: "s3" });
  await assertRejects(() => kv.get("a"), KvError, "user needs TLS");
});

Deno.test("no choice of data or login is ignored, by connect or by a call", async () => {
  for (const db of [-1, 0.5, Infinity]) {
    assertThrows(() => connect(undefined, { db }), KvError, "whole number");
  }
  for (const name of ["database", "dbIndex", "keyPrefix", "host", "url", "username", "redisPassword"]) {
    assertThrows(() => connect(undefined, { [name]: "1" }), KvError, "will not ignore");
  }
  const world = await PackageWorld.start();
  const { kv } = world.application();
  for (const name of ["db", "user", "password", "prefix", "token"]) {
    assertStringIncludes((await world.failure(kv.put("a", 1, { [name]: 1 }))).message, "will not ignore");
    assertStringIncludes((await world.failure(kv.get("a", { [name]: 1 }))).message, "will not ignore");
  }
});
