/** The users and settings that a move brings to its target. */

import { assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { REPLY } from "../client/insight_world.ts";
import { machine } from "../frontend/shards_world.ts";
import { Setup } from "../../../commands/export/setup.ts";
import type { SetupTarget } from "../../../commands/export/users.ts";
import { Logins } from "../../../core/acl/logins.ts";
import { lineOf } from "../../../core/acl/rules.ts";
import { wholeUserRule } from "../../../core/acl/whole_user.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";
import { hashOfToken } from "../../../core/tls/certificates.ts";
import { lettersOf } from "../../../core/ring/keyspace_events.ts";
import { createRing } from "../../../core/ring/ring.ts";
import { KeyAccess, type User } from "../../../proto/gen/kv/v1/ring.ts";

const RING = createRing({ msn: 1, hash: "fnv1a32", levels: 2 }, "cluster", "writer", "nonce");
const APP: User = {
  name: "app",
  tokenHash: hashOfToken("token"),
  admin: false,
  rules: [
    { prefix: bytesFromBinary("app:"), access: KeyAccess.WRITE },
    { prefix: bytesFromBinary("app:secret"), access: KeyAccess.NONE },
  ],
};

/** A move to a kv that has no users, and these notifications. It refuses the commands that match `refused`. */
function moveTo(events: string, refused?: RegExp) {
  const changes: string[] = [];
  const lines: string[] = [];
  const listed = ["user default"];
  const reply = (command: string) => {
    if (refused?.test(command)) return undefined;
    if (command === "ACL LIST") return listed;
    if (command.startsWith("ACL SETUSER app")) listed.push(lineOf(APP));
    if (command.startsWith("CONFIG GET")) return command.includes("notify") ? ["", events] : undefined;
    changes.push(command);
    return "OK";
  };
  const send = <Reply>(...args: string[]) => Promise.resolve(reply(args.join(" ")) as Reply);
  const target: SetupTarget = { isKv: true, redis: { send, optional: send } };
  return { setup: new Setup((line) => lines.push(line)), target, changes, said: () => lines.join("\n") };
}

Deno.test("a move brings the notifications of directives, or of a later CONFIG SET", async () => {
  const moved = async (announced: string[], there: string, setSince?: string) => {
    const { setup, target, changes, said } = moveTo(there);
    const servers = announced.map((keyspaceEvents) => (
      { address: "", node: undefined, reply: { ...REPLY, announcement: { data: undefined, keyspaceEvents } } }
    ));
    setup.noteServers({ ring: RING, servers });
    await setup.align({ ...RING, ...setSince && { keyspaceEvents: lettersOf(setSince) } }, target);
    await setup.finish(target);
    return `${said()}\n${changes}`;
  };
  assertMatch(await moved(["xE"], ""), /gets notify-keyspace-events xE[^]*SET notify-keyspace-events xE$/);
  assertMatch(await moved(["xE", "gK"], ""), /servers differ[^]* gxKE$/);
  assertMatch(await moved(["xE"], "", "KA"), / AK$/);
  assertMatch(await moved(["xE"], "gK"), /is "xE" here, and stays "gK"[^]*\n$/);
  assertMatch(await moved([], ""), /not copied: .*notify-keyspace-events/);
  assertMatch(await moved(["AK"], "AK"), / AK$/, "kv redis would lack the target's directive");
  assertNotMatch(await moved([], "AK", "KA"), /stays/);
});

Deno.test("a moved user keeps its token and its prefixes", async () => {
  const { setup, target, changes, said } = moveTo("");
  await setup.align({ ...RING, users: [APP] }, target);
  assertNotMatch(said(), /warning.*user app/);
  const { main, stage } = await machine();
  assertEquals(await main("ACL SETUSER app on >former allkeys"), "OK");
  assertEquals(await main(...changes), "OK");
  const user = new Logins(stage.cluster.rings.ring!.users!).holderOf("token")!;
  assertEquals([lineOf(user), user.rules, user.admin], [lineOf(APP), APP.rules, false]);
  const asDefault = wholeUserRule({ ...APP, name: "default" });
  const badRules = wholeUserRule({ ...APP, acl: { rules: ["nonsense"] } });
  for (
    const words of [
      "app kv-user=",
      "app kv-user=?",
      "app kv-user=/w==",
      `default ${asDefault}`,
      `app ${badRules}`,
    ]
  ) {
    assertMatch(await main(`ACL SETUSER ${words}`), /^ERR /);
  }
});

Deno.test("a move names a user that the target refuses", async () => {
  const { setup, target, changes, said } = moveTo("", /kv-user=/);
  await setup.align({ ...RING, users: [APP] }, target);
  assertNotMatch(changes.join(), /ACL SETUSER/);
  assertMatch(said(), /app is not copied: create it at the target/);
});
