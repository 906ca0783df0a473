/**
 * An unauthenticated client, and a user who may read a few keys, reach the ports of a cluster with TLS. They try
 * what would harm a cluster without TLS. No data is lost, no server exits, and other clients continue.
 */

import { assertEquals, assertMatch } from "@std/assert";
import http2 from "node:http2";
import { eventually, KvProcess, runKv, TempDirectory } from "../harness/process.ts";
import { splitAddress } from "../../../core/platform/address.ts";
import { Certificates } from "../../../core/tls/certificates.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Address, Method, Transport } from "../../../core/platform/ports.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { NOTHING } from "../../../core/replication/link.ts";
import { deferClose } from "../../../core/rpc/defer_close.ts";
import { admin, kv, routing } from "../../../core/rpc/messages.ts";
import { SLOW_KEEPALIVE } from "../../../core/rpc/options.ts";
import { cluster } from "../../../core/rpc/server_messages.ts";
import { grpcTransport } from "../../../core/rpc/transport.ts";

const encoder = new TextEncoder();
const KEYS = 50;

/** The code with which the server refuses; "done" if it does not. A busy machine may miss a handshake's deadline. */
function refusal<Q, A>(transport: Transport, to: Address, method: Method<Q, A>, request: Q): Promise<string> {
  return eventually(
    `a reply to ${method.path}`,
    () =>
      transport.call(to, method, request, 20_000).then(() => "done", (error) => {
        if (!(error instanceof KvError) || error.code === "unreachable") throw error;
        return error.code;
      }),
  );
}

/** Tries all that would need no login in a cluster without certificates. `ref` is the node at the address. */
async function attack(transport: Transport, to: Address, ref: { id: string; incarnation: number }) {
  const ask = <Q, A>(method: Method<Q, A>, request: Q) => refusal(transport, to, method, request);
  const ring = await transport.call(to, routing.getRing, {}, 20_000).catch(() => undefined);
  const forged = ring && { ...ring, version: ring.version + 9, nodes: [], slots: [] };
  const key = encoder.encode("key-1");
  const all = Array.from({ length: 1_000_000 }, () => 1);
  const bounds = { from: encoder.encode("a/"), until: encoder.encode("a0"), limit: 0, keysOnly: false };
  return {
    ...forged === undefined ? {} : { offerRing: await ask(cluster.offerRing, forged) },
    giveUp: await ask(cluster.giveUp, { node: ref, slots: [0], epochs: [2 ** 53 - 1] }),
    drain: await ask(admin.drain, { node: ref }),
    copies: await ask(admin.copies, { node: ref, slots: all }),
    get: await ask(kv.get, { key, passedOn: undefined }),
    put: await ask(kv.put, {
      ...{ key, value: key, condition: undefined, writeId: undefined, ttlMs: 0 },
      ...{ atMostOnce: false, passedOn: undefined },
    }),
    list: await ask(kv.list, { slots: all, ...bounds }),
    // A stream must open within two seconds, which a busy machine may miss.
    replicate: await eventually("the server answers a stream", async () => {
      const code = await new Promise<string>((resolve) => {
        const stream = transport.stream(to, cluster.replicate, {
          message: () => resolve("done"),
          closed: (error) => resolve(error instanceof KvError ? error.code : "closed"),
        });
        stream.send(NOTHING);
      });
      return code === "unreachable" ? undefined : code;
    }),
  };
}

/** Asks for thousands of streams, and cancels each at once. */
async function flood(to: Address, { pems }: Certificates): Promise<void> {
  const { host, port } = splitAddress(to);
  const identity = pems.cert === "" ? {} : { cert: pems.cert, key: pems.key };
  const session = http2.connect(`https://${host}:${port}`, {
    ca: pems.ca,
    servername: "node.kv",
    ...identity,
  });
  deferClose(session);
  const closed = new Promise((resolve) => session.once("close", resolve));
  session.on("error", () => {});
  await Promise.race([new Promise((resolve) => session.once("connect", resolve)), closed]);
  for (let i = 0; i < 3000 && !session.closed && !session.destroyed; i++) {
    const headers = { ":method": "POST", ":path": "/kv.v1.KV/Operate", "content-type": "application/grpc" };
    const stream = session.request({ ...headers, te: "trailers" });
    stream.on("error", () => {});
    stream.close(http2.constants.NGHTTP2_CANCEL);
    if (i % 100 === 0) await systemClock.sleep(0);
  }
  // The server has had enough.
  await closed;
}

Deno.test("unauthenticated clients and users without rights do no harm", async () => {
  await using directory = await TempDirectory.make();
  const dir = `${directory.path}/cluster`;
  await using up = new KvProcess([
    "up",
    "--tls",
    "--addr",
    "127.0.0.1:",
    "--http",
    "127.0.0.1:",
    "--dir",
    dir,
  ]);
  const master = await up.ready("master");
  const node = await up.ready("data");
  await up.errorLine(/^kv is ready/);
  const common = ["--addr", master, "--tls", `${dir}/certs/node`];
  const run = async (words: string[], stdin = "") => {
    const { code, out, err } = await runKv([...words, ...common], { stdin });
    assertEquals(code, 0, err);
    return out;
  };
  const lines = Array.from({ length: KEYS }, (_, i) => `put key-${i} ${i}\n`).join("");
  await run(["shell"], `${lines}`);
  assertEquals((await runKv(["cert", "user", "alice", "--dir", `${dir}/certs`])).code, 0);
  await run(["user", "add", "alice"]);
  await run(["user", "allow", "alice", "read", "a/"]);
  await Deno.mkdir(`${dir}/certs/nobody`);
  await Deno.copyFile(`${dir}/certs/ca.crt`, `${dir}/certs/nobody/ca.crt`);
  const ref = await eventually("the node reports its status", async () => {
    const lines = (await run(["status", "--output", "json"])).trim().split("\n");
    return lines.map((line) => JSON.parse(line)).find(({ address }) => address === node).node ?? undefined;
  });
  await eventually(
    "all nodes know what alice may read",
    async () => (await runKv(["list", "a/", "--addr", master, "--tls", `${dir}/certs/alice`])).code === 0,
  );

  await using load = new KvProcess(["bench", "check", "--seconds", "900", "--rate", "200", ...common]);
  await load.errorLine(/^\d+ s: /);
  for (const who of ["nobody", "alice"]) {
    const certificates = new Certificates(`${dir}/certs/${who}`, { clock: systemClock, log: () => {} });
    // A client's keepalive. That of a server gives up after one second, which a busy machine may need for a large request.
    const options = { clock: systemClock, log: () => {}, certificates, keepalive: SLOW_KEEPALIVE };
    const transport = grpcTransport(options);
    for (const address of [node, master]) {
      const results = await attack(transport, address, ref);
      // "refused": this server has no such method.
      const others = Object.entries(results).filter(([, code]) => code !== "forbidden" && code !== "refused");
      // She may list these keys, but not each slot a million times.
      assertEquals(others, who === "alice" && address === node ? [["list", "invalid"]] : []);
    }
    for (let round = 0; round < 5; round++) {
      await Promise.all([flood(node, certificates), flood(node, certificates)]);
    }
    transport.close();
  }
  load.signal("SIGINT");
  assertEquals(await load.ended(), 0, load.out + load.err);
  assertMatch(load.out, /^verdict: passed$/m);
  assertEquals(await eventually("the keys are counted", () => run(["count", "key-"])), `${KEYS}\n`);
  assertEquals(up.hasEnded, false);
});
