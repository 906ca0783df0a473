/** CLIENT TRACKING with users, whom the simulated transport does not know. */

import { assertEquals, assertMatch } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { Connection, show } from "../differential/resp.ts";

Deno.test("tracking: a connection hears only of the keys of its present user", async () => {
  await using directory = await TempDirectory.make();
  const port = freePort();
  await using server = new ServerMachine([
    "--dir",
    directory.path,
    "--port",
    `${port}`,
    "--bind",
    "127.0.0.1",
  ]);
  assertEquals(await server.ask("ACL SETUSER ann on >pw +@all ~ann:*"), "+OK");
  using tracking = await Connection.open(port);
  const isDrop = (text: string) => text === '>[$"invalidate" _""]';
  /** A stall of the machine may drop the cache at any time. */
  const next = async (): Promise<string> => {
    const text = show(await tracking.next());
    return isDrop(text) ? await next() : text;
  };
  const heardOfWrites = async () => {
    let heard: string | undefined;
    void next().then((text) => heard = text);
    while (heard === undefined) await server.ask("MSET bob:1 1 ann:1 1");
    return heard;
  };
  const [, id] = await tracking.send([
    ["HELLO", "3"],
    ["CLIENT", "ID"],
    ["CLIENT", "TRACKING", "ON", "BCAST"],
  ]);
  assertMatch(
    await server.ask("AUTH ann pw", `CLIENT TRACKING ON REDIRECT ${id!.text}`),
    /^\+OK -ERR .* does not exist/,
  );
  const [reply] = await tracking.send([["AUTH", "ann", "pw"]]);
  if (isDrop(show(reply!))) await next();
  assertEquals(isDrop(show(await tracking.next())), true);
  assertEquals(await heardOfWrites(), '>[$"invalidate" *[$"ann:1"]]');

  await server.ask("ACL SETUSER ann resetkeys ~bob:*");
  while (!isDrop(show(await tracking.next())));
  assertEquals(await heardOfWrites(), '>[$"invalidate" *[$"bob:1"]]');
  assertEquals(await server.ask("CLIENT KILL USER nobody"), "-ERR No such user 'nobody'");

  using reading = await Connection.open(port);
  await reading.send([["HELLO", "3", "AUTH", "ann", "pw"], ["CLIENT", "TRACKING", "ON"], ["GET", "bob:2"]]);
  await server.ask("ACL SETUSER ann resetkeys ~ann:*");
  assertEquals(show(await reading.next()), '>[$"invalidate" *[$"bob:2"]]');
});
