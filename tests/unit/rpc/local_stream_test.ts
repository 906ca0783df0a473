/** Streams between a client and a server in one process. */

import { assertEquals } from "@std/assert";
import { KvError } from "../../../core/platform/errors.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import { LocalStream } from "../../../core/rpc/local_stream.ts";

const turn = () => new Promise((resolve) => setTimeout(resolve));

/** `seen` returns what both ends have been told since its last call. */
function open(onRequest: (request: string, server: LocalStream<string, string>) => void = () => {}) {
  const events: string[] = [];
  const server: LocalStream<string, string> = new LocalStream(
    {
      message: (reply) => events.push(`reply ${reply}`),
      drained: () => events.push("drained"),
      closed: (error) => events.push(`client closed: ${error?.message}`),
    },
    { failed: () => events.push("failed"), closed: () => events.push("released") },
  );
  server.start(() => ({
    message: (request) => {
      events.push(`request ${request}`);
      return onRequest(request, server);
    },
    ended: () => {
      events.push("ended");
      return server.end();
    },
    closed: (error) => events.push(`server closed: ${error?.message}`),
  }), MEMBER);
  return {
    server,
    client: server.client,
    events,
    seen: async () => {
      await turn();
      return events.splice(0);
    },
  };
}

const closes = (reason?: string) => ["released", `server closed: ${reason}`, `client closed: ${reason}`];

Deno.test("local stream: messages keep their order, arrive after the call has returned, and before the end", async () => {
  const { client, events, seen } = open((request, server) => server.send(request.toUpperCase()));
  assertEquals(
    [client.send("a"), client.send("b"), client.end(), client.send("c")],
    [true, true, undefined, false],
  );
  assertEquals(events, []);
  assertEquals(await seen(), ["request a", "request b", "ended", "reply A", "reply B", ...closes()]);
});

Deno.test("local stream: a server that pauses gets no request, and its client waits for drained", async () => {
  const { server, client, seen } = open((request, server) => request === "a" && server.pause());
  client.send("a");
  client.send("b");
  assertEquals(await seen(), ["request a"]);
  assertEquals(client.send("c"), false);
  assertEquals(await seen(), []);
  server.resume();
  assertEquals(await seen(), ["request b", "request c", "drained"]);
  assertEquals(client.send("d"), true);
});

Deno.test("local stream: both ends close once, whoever cancels", async () => {
  const byServer = open();
  byServer.server.send("last");
  byServer.client.send("too late");
  byServer.server.cancel(new KvError("forbidden", "no"));
  assertEquals(byServer.server.send("dropped"), false);
  assertEquals(await byServer.seen(), ["reply last", ...closes("no")]);
  byServer.client.cancel();
  byServer.server.resume();
  assertEquals(await byServer.seen(), []);

  const byClient = open();
  byClient.server.send("unwanted");
  byClient.client.cancel(new KvError("unreachable", "gone"));
  assertEquals(await byClient.seen(), closes("gone"));
});

Deno.test("local stream: a handler that throws ends the stream", async () => {
  const { client, seen } = open(() => {
    throw new KvError("invalid", "bad");
  });
  client.send("a");
  client.send("b");
  assertEquals(await seen(), ["request a", "failed", ...closes("bad")]);
});
