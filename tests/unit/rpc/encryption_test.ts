/** Real connections with certificates: authentication, and what unauthenticated clients can do. */

import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { status as Status } from "@grpc/grpc-js";
import { once } from "node:events";
import http2 from "node:http2";
import { type AddressInfo, createConnection, type Socket } from "node:net";
import tls from "node:tls";
import { TestAuthority } from "./certificates.ts";
import { batch, bindFixture, key, newCliTransport, newNoticed, newTransport } from "./fixture.ts";
import { RingAccess } from "../../../core/cluster/access.ts";
import { RingKeeper } from "../../../core/cluster/rings.ts";
import { splitAddress } from "../../../core/platform/address.ts";
import type { Certificates } from "../../../core/tls/certificates.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Address, Transport } from "../../../core/platform/ports.ts";
import { createRing, type Ring } from "../../../core/ring/ring.ts";
import { hashOfToken } from "../../../core/tls/certificates.ts";
import { kv } from "../../../core/rpc/messages.ts";
import { cluster, health } from "../../../core/rpc/server_messages.ts";
import { newKeyPair, selfIssuer, signCertificate } from "../../../core/host/ca/sign.ts";
import { KeyAccess, type User } from "../../../proto/gen/kv/v1/ring.ts";

const TIMEOUT_MS = 10_000;

function ringWith(version: number, ...users: User[]): Ring {
  return { ...createRing({ msn: 13, hash: "fnv1a32", levels: 2 }, "c", "w", "n"), version, users };
}

function user(name: string, more: Partial<User> = {}): User {
  return { name, admin: false, tokenHash: "", rules: [], ...more };
}

/** A server that has the certificate of a node, and takes users from `rings`. */
async function withServer(
  authority: TestAuthority,
  test: (address: Address, rings: RingKeeper) => Promise<void>,
): Promise<void> {
  const rings = new RingKeeper();
  const noticed = newNoticed();
  const transport = newTransport({ certificates: authority.open("node") });
  const server = await transport.listen("127.0.0.1:0", (services) => {
    bindFixture(services, noticed);
    services.unary(cluster.suspect, () => ({}));
    services.unary(health.check, () => ({ status: 1 }));
  }, new RingAccess(rings));
  try {
    await test(server.address, rings);
  } finally {
    await server.close();
    transport.close();
  }
}

/** The result of a `Get` by a client with these certificates, or why there is none. */
function get(address: Address, certificates?: Certificates, token?: string): Promise<string> {
  return getBy(newTransport({ certificates, token }), address);
}

async function getBy(client: Transport, address: Address): Promise<string> {
  try {
    await client.call(address, kv.get, key("a"), TIMEOUT_MS);
    return "found";
  } catch (error) {
    assert(error instanceof KvError);
    return `${error.code}: ${error.message}`;
  } finally {
    client.close();
  }
}

Deno.test("encryption: servers and users authenticate by certificate, and others get the reason", async () => {
  using authority = await TestAuthority.make("alice", "bob");
  using other = await TestAuthority.make();
  await withServer(authority, async (address, rings) => {
    assertEquals(await get(address, authority.open("node")), "found");
    assertMatch(await get(address, authority.open("alice")), /^unavailable: this server has no ring yet/);
    rings.offer(ringWith(2, user("alice")));
    assertEquals(await get(address, authority.open("alice")), "found");
    assertMatch(await get(address, authority.open("bob")), /^forbidden: there is no user bob/);
    for (const client of [newTransport(), newCliTransport()]) {
      assertMatch(await getBy(client, address), /^unreachable: .*it closes the connection/);
    }
    assertMatch(await get(address, other.open("node")), /^unreachable: .*not signed by the CA in ca.crt/);
    Deno.mkdirSync(`${authority.directory}/nobody`);
    Deno.copyFileSync(`${authority.directory}/ca.crt`, `${authority.directory}/nobody/ca.crt`);
    assertMatch(await get(address, authority.open("nobody")), /^forbidden: not authenticated/);
    rings.offer(ringWith(3, user("ci", { tokenHash: hashOfToken("secret") })));
    assertEquals(await get(address, authority.open("nobody"), "secret"), "found");
    assertMatch(await get(address, authority.open("nobody"), "guess"), /^forbidden: no user has this token/);
  });
});

Deno.test("encryption: a direct stream needs a token, or a certificate signed by the CA", async () => {
  using authority = await TestAuthority.make();
  using other = await TestAuthority.make();
  await withServer(authority, async (address, rings) => {
    rings.offer(ringWith(2, user("ci", { tokenHash: hashOfToken("secret") })));
    const own = authority.open("node");
    const foreign = other.open("node");
    const operate = async (identity: { cert: string; key: string }, token?: string) => {
      // Real ones refuse to be loaded if another CA has signed them.
      const forged = { pems: { ...identity, ca: own.pems.ca }, onChange() {}, close() {} };
      const client = newTransport({ certificates: forged as unknown as Certificates, token });
      const result = await new Promise((resolve) => {
        const closed = (error?: Error) => resolve((error as KvError).code);
        client.stream(address, kv.operate, { message: () => resolve("done"), closed }).send(batch(1));
      });
      client.close();
      return result;
    };
    const nobody = { cert: "", key: "" };
    assertEquals([await operate(own.pems), await operate(nobody, "secret")], ["done", "done"]);
    assertEquals([await operate(nobody), await operate(nobody, "guess")], ["forbidden", "forbidden"]);
    assertEquals(await operate(foreign.pems), "forbidden");
    own.close();
    foreign.close();
  });
});

Deno.test("encryption: the Cluster service is closed to users and admins, and health is public", async () => {
  using authority = await TestAuthority.make("alice");
  await withServer(authority, async (address, rings) => {
    rings.offer(ringWith(2, user("alice", { admin: true })));
    const client = newTransport({ certificates: authority.open("alice") });
    const suspect = () => client.call(address, cluster.suspect, { suspect: undefined }, TIMEOUT_MS);
    assertEquals((await assertRejects(suspect, KvError)).code, "forbidden");
    rings.offer(ringWith(3));
    assertEquals((await client.call(address, health.check, { service: "" }, TIMEOUT_MS)).status, 1);
    client.close();
  });
});

Deno.test("encryption: the streams of a user end when it loses rights, those of others go on", async () => {
  using authority = await TestAuthority.make("alice", "bob");
  await withServer(authority, async (address, rings) => {
    rings.offer(ringWith(2, user("alice"), user("bob")));
    const open = async (name: string) => {
      const client = newTransport({ certificates: authority.open(name) });
      const first = Promise.withResolvers<void>();
      const closed = Promise.withResolvers<Error | undefined>();
      const stream = client.stream(address, kv.operate, {
        message: () => first.resolve(),
        closed: closed.resolve,
      });
      const ask = (number: number) =>
        stream.send({ operations: [], clientId: new Uint8Array(), lowestUnfinished: number });
      ask(1);
      await first.promise;
      return { client, closed: closed.promise };
    };
    const alice = await open("alice");
    const bob = await open("bob");
    const rules = [{ prefix: key("a").key, access: KeyAccess.READ }];
    rings.offer(ringWith(3, user("alice", { rules }), user("bob")));
    assertEquals((await alice.closed as KvError).code, "unreachable");
    const again = await open("alice");
    rings.offer(ringWith(4, user("bob")));
    assertEquals((await again.closed as KvError).code, "forbidden");
    bob.client.close();
    assertStringIncludes(String(await bob.closed), "the transport has been closed");
    [alice, again].forEach(({ client }) => client.close());
  });
});

Deno.test("encryption: new certificates apply to new connections, and corrupt ones are ignored", async () => {
  using authority = await TestAuthority.make();
  await withServer(authority, async (address) => {
    const served = authority.open("node");
    const before = served.pems.cert;
    Deno.writeTextFileSync(`${authority.directory}/node/tls.crt`, before.slice(0, before.length / 2));
    served.reload();
    served.reload();
    assertEquals([served.pems.cert, authority.logged.length], [before, 1]);
    assertMatch(authority.logged[0]!, /previous ones stay .*tls.crt, line 1: .*truncated/);
    const key = Deno.readTextFileSync(`${authority.directory}/node/tls.key`);
    await authority.run("node");
    const cert = Deno.readTextFileSync(`${authority.directory}/node/tls.crt`);
    Deno.writeTextFileSync(`${authority.directory}/node/tls.key`, key);
    served.reload();
    assertMatch(authority.logged[1]!, /does not match/);
    await authority.run("node");
    served.reload();
    assert(served.pems.cert !== before && served.pems.cert !== cert);
    assertEquals(await get(address, served), "found");
  });
});

Deno.test("encryption: silent connections do not block other handshakes", async () => {
  using authority = await TestAuthority.make();
  await withServer(authority, async (address) => {
    const { host, port } = splitAddress(address);
    const silent: Socket[] = [];
    for (let i = 0; i < 300; i++) {
      const socket = createConnection({ host, port, localAddress: "127.0.0.2" });
      socket.on("error", () => {});
      silent.push(socket);
    }
    await Promise.all(silent.map((socket) => new Promise((resolve) => socket.once("connect", resolve))));
    assertEquals(await get(address, authority.open("node")), "found");
    // Some of them still wait for their handshake.
    for (const socket of silent) socket.resetAndDestroy();
    assertEquals(await get(address, authority.open("node")), "found");
  });
});

Deno.test("encryption: an unauthenticated call is refused before its request is buffered", async () => {
  using authority = await TestAuthority.make();
  await withServer(authority, async (address) => {
    const session = http2.connect(`https://${address}`, {
      ca: authority.open("node").pems.ca,
      servername: "node.kv",
    });
    const stream = session.request({
      ":method": "POST",
      ":path": kv.get.path,
      "content-type": "application/grpc",
      "grpc-timeout": "20S",
    });
    const message = new Uint8Array(1000);
    new DataView(message.buffer).setUint32(1, 1 << 20);
    stream.write(message);
    const [headers] = await once(stream, "response");
    assertEquals(headers["grpc-status"], `${Status.UNAUTHENTICATED}`);
    session.destroy();
  });
});

Deno.test("encryption: a server refuses to listen with a user's certificate", async () => {
  using authority = await TestAuthority.make("alice");
  const transport = newTransport({ certificates: authority.open("alice") });
  const error = await assertRejects(() => transport.listen("127.0.0.1:0", () => {}), KvError);
  assertMatch(error.message, /not a server certificate.*kv cert node/);
  transport.close();
});

Deno.test("a server that may lack the newest ring sends an unknown user elsewhere, and admits the known ones", () => {
  const rings = new RingKeeper();
  let isCurrent = false;
  const access = new RingAccess(rings, () => isCurrent);
  rings.offer(ringWith(1, user("old")));
  const admit = (name?: string, token?: string) =>
    access.admit({ isMember: false, user: name, token }, kv.get.path);
  const codes = () =>
    [() => admit("new"), () => admit(undefined, "new")].map((each) => assertThrows(each, KvError).code);
  assertEquals(admit("old").name, "old");
  assertEquals(codes(), ["unavailable", "unavailable"]);
  isCurrent = true;
  assertEquals(codes(), ["forbidden", "forbidden"]);
});

Deno.test("encryption: a server's certificate that has expired is named so, with its date", async () => {
  using authority = await TestAuthority.make();
  const keys = newKeyPair();
  const dates = { notBeforeMs: Date.UTC(2020, 0), notAfterMs: Date.UTC(2021, 0) };
  const request = { commonName: "node.kv", names: ["node.kv"], publicKey: keys.publicKey, ...dates };
  const cert = signCertificate(request, selfIssuer("node.kv", keys));
  const key = keys.privateKey.export({ type: "pkcs8", format: "pem" });
  const server = tls.createServer(
    { cert, key, ALPNProtocols: ["h2"] },
    (socket) => socket.on("error", () => {}).resume(),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const result = await get(address, authority.open("node")).finally(() => server.close());
  assertMatch(result, /its certificate has expired on 2021-01-01/);
});
