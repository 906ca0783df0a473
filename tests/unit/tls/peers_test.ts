/** One table of good and bad certificates, on every outgoing and incoming TLS connection. */

import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import tls from "node:tls";
import { INCOMING, type Port } from "./incoming.ts";
import { OUTGOING } from "./outgoing.ts";
import { type Identity, makeTable, type Row } from "./table.ts";
import { CA, OpenSsl, SERVER } from "./openssl.ts";
import { splitAddress } from "../../../core/platform/address.ts";
import { Certificates } from "../../../core/tls/certificates.ts";
import { verifiedServer } from "../../../core/tls/verification.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { readLines } from "../../../core/platform/text_input.ts";
import { needs } from "../../runner/tools.ts";

Deno.test(
  "TLS: every connection takes the good certificates, and only those",
  needs("openssl", "node"),
  async (t) => {
    using ssl = new OpenSsl();
    const { ca, rows } = makeTable(ssl);
    ssl.make("own", { by: "ca", extensions: SERVER });
    const directory = ssl.install("own", ["ca"], ["own"]);
    ssl.write("own/ca.crt", ca);
    const certificates = new Certificates(directory, {
      clock: { ...systemClock, every: () => () => {} },
      log() {},
    });
    const goodFor = (end: Row["isGoodFor"][number]) =>
      rows.filter(({ isGoodFor }) => isGoodFor.includes(end)).map(({ name }) => name);

    ssl.make("other", { by: "ca", extensions: "subjectAltName=DNS:example.com,URI:x:y" });
    const misnamed = { name: "of another host", cert: ssl.read("other.crt"), key: ssl.read("other.key") };
    for (const [kind, attempt] of Object.entries(OUTGOING)) {
      await t.step(`outgoing: ${kind}`, async () => {
        const trusted: string[] = [];
        for (const row of [...rows, misnamed]) {
          if (await getsBytes(row, (port) => attempt(port, certificates))) trusted.push(row.name);
        }
        assertEquals(trusted, goodFor("server"));
      });
    }
    for (const [kind, port] of Object.entries(INCOMING)) {
      await t.step(`incoming: ${kind}`, async () => {
        const { fresh, resumed, resumptions } = await admittedAt(port, certificates, rows);
        assertEquals(fresh, goodFor("client"));
        assertEquals(resumed, goodFor("client"), "in a resumed session");
        assert(resumptions >= resumed.length, "sessions were resumed");
      });
    }
  },
);

// Over a real connection, the TLS library may refuse such a certificate before kv sees it.
Deno.test("TLS: kv itself refuses a certificate that is encoded anew", needs("openssl"), () => {
  using ssl = new OpenSsl();
  const { ca, rows } = makeTable(ssl);
  const { checkServerIdentity } = verifiedServer(ca, () => undefined);
  const verdicts = rows.filter(({ isMalformed }) => isMalformed).map(({ cert }) => {
    const raw = Buffer.from(cert.replaceAll(/-----.*-----/g, ""), "base64");
    return checkServerIdentity("localhost", { raw } as tls.PeerCertificate)?.message;
  });
  assertEquals(verdicts, Array(2).fill("the server's certificate is not encoded as its CA has issued it"));
});

Deno.test("TLS: OpenSSL gives the table's verdict on every chain", needs("openssl"), () => {
  using ssl = new OpenSsl();
  const { ca, rows } = makeTable(ssl);
  // OpenSSL checks the key in the handshake, and not with the chain.
  const chains = rows.filter(({ lacksKey }) => !lacksKey);
  for (const end of ["server", "client"] as const) {
    assertEquals(
      chains.filter(({ cert }) => ssl.verifies(cert, ca, end)).map(({ name }) => name),
      chains.filter((row) => row.isGoodFor.includes(end) || row.isRefusedAsVersion1).map(({ name }) => name),
    );
  }
});

Deno.test(
  "TLS: a common name that stands for the host keeps to its CA's constraints",
  needs("openssl"),
  () => {
    using ssl = new OpenSsl();
    ssl.make("ca", {
      extensions: `${CA}\nnameConstraints=permitted;DNS:example.com,excluded;DNS:pay.example.com`,
    });
    const { checkServerIdentity } = verifiedServer(ssl.read("ca.crt"), () => undefined);
    const isAccepted = (name: string, extensions = "basicConstraints=CA:FALSE") => {
      ssl.make("leaf", { by: "ca", subject: `/CN=${name}`, extensions });
      const { raw } = new X509Certificate(ssl.read("leaf.crt"));
      return checkServerIdentity(name, { raw } as tls.PeerCertificate) === undefined;
    };
    const names = ["DB.example.com", "db.example.org", "*.example.org", "localhost", "pay.example.com."];
    assertEquals(names.filter((name) => isAccepted(name)), ["DB.example.com"]);
    assert(isAccepted("db.example.org", "subjectAltName=DNS:db.example.com"), "a DNS name replaces it");
    assert(isAccepted("redis", "subjectAltName=IP:10.0.0.1"), "beside an address, it is a title");
  },
);

Deno.test(
  "TLS: Deno still takes a resumed session for verified, so kv verifies chains itself",
  needs("openssl", "node"),
  async () => {
    using ssl = new OpenSsl();
    const { ca, rows } = makeTable(ssl);
    const row = (name: string) => rows.find((each) => each.name === name)!;
    const repaired = "Deno is repaired in this case. See what core/tls/verification.ts can leave to it";
    const listen: Port["listen"] = async ({ pems }, admitted) => {
      const server = tls.createServer({ ...pems, requestCert: true, rejectUnauthorized: false }, (socket) => {
        if (socket.authorized) admitted();
        socket.on("error", () => {}).end();
      });
      await once(server.listen(0, "127.0.0.1"), "listening");
      const close = () => new Promise<void>((resolve) => server.close(() => resolve()));
      return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, close };
    };
    const own = { pems: { ...row("of the CA"), ca } } as unknown as Certificates;
    const { fresh, resumed } = await admittedAt({ listen, request: {} }, own, [row("self-signed")]);
    assertEquals([fresh, resumed], [[], ["self-signed"]], repaired);
  },
);

/** Whether a server with this identity gets anything after the handshake. */
async function getsBytes(identity: Identity, attempt: (port: number) => Promise<unknown>): Promise<boolean> {
  const { cert, lacksKey } = identity;
  const key = lacksKey ? anotherKey() : identity.key;
  let hasBytes = false;
  const closed: Promise<unknown>[] = [];
  const server = tls.createServer({ cert, key, ALPNProtocols: ["h2", "http/1.1"] }, (socket) => {
    socket.on("error", () => {}).once("data", () => {
      hasBytes = true;
      socket.destroy();
    });
  });
  server.on("connection", (socket) => closed.push(new Promise((resolve) => socket.once("close", resolve))));
  await once(server.listen(0, "127.0.0.1"), "listening");
  await attempt((server.address() as AddressInfo).port).catch(() => {});
  server.close();
  assert(closed.length > 0, "the client has connected");
  await Promise.all(closed);
  return hasBytes;
}

function anotherKey(): string {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  return privateKey.export({ type: "pkcs8", format: "pem" }).toString();
}

/** The names of the rows that count at a port: at the first visit, and when the client resumes that session. */
async function admittedAt({ listen, request }: Port, certificates: Certificates, rows: readonly Row[]) {
  const args = [`${import.meta.dirname}/visitor.mjs`];
  await using visitor = new Deno.Command("node", { args, stdin: "piped", stdout: "piped" }).spawn();
  const visits = visitor.stdin.getWriter();
  const reports = readLines(visitor.stdout, "the visitor");
  const admitted = { fresh: [] as string[], resumed: [] as string[] };
  let isAdmitted = false;
  let resumptions = 0;
  const listener = await listen(certificates, () => isAdmitted = true);
  for (const row of rows.filter(({ isMalformed }) => !isMalformed)) {
    for (const resumes of [false, true]) {
      isAdmitted = false;
      const visit = { ...splitAddress(listener.address), ...row, resumes, request };
      await visits.write(new TextEncoder().encode(`${JSON.stringify(visit)}\n`));
      const report = await reports.next();
      assert(!report.done, `the visitor has failed at: ${row.name}`);
      if (report.value.text() === "true") resumptions++;
      if (isAdmitted) admitted[resumes ? "resumed" : "fresh"].push(row.name);
    }
  }
  await visits.close();
  await Array.fromAsync(reports);
  await listener.close();
  return { ...admitted, resumptions };
}
