/** Which certificate files a process accepts, at start and on reload, and what it reads from a certificate. */

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { Buffer } from "node:buffer";
import { OpenSsl, P256, type Request, SERVER } from "./openssl.ts";
import { fuzz } from "../fuzz.ts";
import { FakeClient, run } from "../commands/fake.ts";
import { Certificates, checkServerName, identityOf } from "../../../core/tls/certificates.ts";
import { chainOf, unsupportedIn } from "../../../core/tls/chain.ts";
import { readCertificates } from "../../../core/tls/pem.ts";
import { MalformedCertificate, parseCertificate } from "../../../core/tls/x509.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Clock, Log } from "../../../core/platform/ports.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { needs } from "../../runner/tools.ts";
import { troublesOf } from "../../../core/platform/troubles.ts";

const DAY_MS = 86_400_000;
const RELEASED = `${import.meta.dirname}/released_chain.pem`;

/** Opens a directory with a clock that is `days` ahead and never polls. */
function open(directory: string, days = 0): { certificates: Certificates; logged: string[] } {
  const logged: string[] = [];
  const log: Log = (_, message, fields) =>
    void logged.push([message, ...Object.values(fields ?? {})].join(" "));
  const clock: Clock = { ...systemClock, wallMs: () => Date.now() + days * DAY_MS, every: () => () => {} };
  return { certificates: new Certificates(directory, { clock, log }), logged };
}

/** "accepted", or why a server does not start with these files. */
function verdict(directory: string, days = 0): string {
  try {
    open(directory, days).certificates.checkServer();
    return "accepted";
  } catch (error) {
    assert(error instanceof KvError, String(error));
    return error.message;
  }
}

Deno.test("certificates: an identity comes from whole DNS names, in any case", needs("openssl"), () => {
  using ssl = new OpenSsl();
  const peer = (names: string) => {
    ssl.make("peer", { extensions: `subjectAltName=@names\n[names]\n${names}` });
    return { raw: readCertificates(`${ssl.path}/peer.crt`)[0]!.der };
  };
  const disguised = peer("DNS.1=bob.user.kv\nURI.1=spiffe://x/a, DNS:node.kv");
  assertEquals(identityOf(disguised), { isMember: false, user: "bob" });
  assert(checkServerName(disguised) instanceof Error);
  assertEquals(identityOf(peer("DNS.1=x, DNS:node.kv\nemail.1=node.kv\nDNS.2=*.kv")).isMember, false);
  assertEquals(identityOf(peer("DNS.1=Alice.User.KV")), { isMember: false, user: "alice" });
  assertEquals(checkServerName(peer("IP.1=10.0.0.1\nDNS.1=NODE.KV")), undefined);
  for (const none of [undefined, {}, { raw: new Uint8Array(3) }]) {
    assertEquals(identityOf(none), { isMember: false, user: undefined });
  }
});

Deno.test(
  "certificates: a server starts only with a certificate that its peers will accept",
  needs("openssl"),
  () => {
    using ssl = new OpenSsl();
    ssl.make("ca");
    ssl.make("twin", { subject: "/CN=ca" });
    const cases: [Request, RegExp][] = [
      [{}, /^accepted$/],
      [{ extensions: `${SERVER}\nextendedKeyUsage=clientAuth,serverAuth` }, /^accepted$/],
      [{ by: "twin" }, /tls.crt is not signed by a CA in ca.crt/],
      [{ extensions: "subjectAltName=DNS:alice.user.kv" }, /lacks the DNS name node.kv/],
      [{ extensions: `${SERVER}\nextendedKeyUsage=serverAuth` }, /lacks the extended key usage clientAuth/],
      [{ extensions: `${SERVER}\nextendedKeyUsage=clientAuth` }, /lacks the extended key usage serverAuth/],
      [{ extensions: `${SERVER}\nbasicConstraints=CA:TRUE` }, /is marked as a CA/],
      [{ extensions: `${SERVER}\n1.2.3.4=critical,DER:0500` }, /critical extension/],
      [{ extensions: `${SERVER}\nkeyUsage=keyCertSign` }, /lacks the key usage digitalSignature/],
      [{ flags: `${P256} -sha1` }, /SHA-1/],
      [{ flags: "-newkey rsa:1024" }, /unsupported key/],
    ];
    for (const [request, expected] of cases) {
      ssl.make("leaf", { by: "ca", extensions: SERVER, ...request });
      assertMatch(verdict(ssl.install("server", ["ca"], ["leaf"])), expected);
    }
    assertMatch(verdict(ssl.install("token", ["ca"])), /not a server certificate \(it is missing\)/);
    ssl.make("plain", { extensions: "basicConstraints=CA:FALSE" });
    ssl.make("leaf", { by: "plain", extensions: SERVER });
    assertMatch(verdict(ssl.install("server", ["plain"], ["leaf"])), /ca.crt is not marked as a CA/);
    ssl.make("self", { extensions: `${SERVER}\nbasicConstraints=CA:TRUE` });
    assertEquals(verdict(ssl.install("server", ["self"], ["self"])), "accepted");
  },
);

Deno.test("certificates: chains may have intermediates and any common algorithm", needs("openssl"), () => {
  using ssl = new OpenSsl();
  const algorithms = [
    "-newkey ec -pkeyopt ec_paramgen_curve:P-521 -sha512",
    "-newkey ed25519",
    "-newkey rsa:2048 -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest",
  ];
  for (const flags of algorithms) {
    ssl.make("root", { flags });
    ssl.make("twin", { subject: "/CN=root" });
    ssl.make("leaf", { by: "root", extensions: SERVER, flags });
    assertEquals(verdict(ssl.install("server", ["twin", "root"], ["leaf"])), "accepted", flags);
    assertMatch(verdict(ssl.install("server", ["twin"], ["leaf"])), /not signed by a CA/, flags);
  }
  ssl.make("middle", { by: "root" });
  ssl.make("leaf", { by: "middle", extensions: SERVER });
  assertEquals(verdict(ssl.install("server", ["root"], ["leaf", "middle"])), "accepted");
  assertEquals(verdict(ssl.install("server", ["middle"], ["leaf"])), "accepted");
  assertMatch(verdict(ssl.install("server", ["root"], ["leaf"])), /intermediate CAs to the end of tls.crt/);
});

Deno.test("certificates: those of the released kv cert still form a chain", () => {
  const [leaf, ca] = readCertificates(RELEASED);
  assertEquals(chainOf(leaf!, [], [ca!]), [leaf!, ca!]);
  assertEquals(unsupportedIn([leaf!, ca!], [ca!]), undefined);
  assertEquals(leaf!.dnsNames, ["node.kv", "localhost"]);
});

Deno.test("certificates: the first expiry in the chain counts, also that of the CA", needs("openssl"), () => {
  using ssl = new OpenSsl();
  ssl.make("ca", { flags: `${P256} -days 10` });
  ssl.make("leaf", { by: "ca", extensions: SERVER });
  const directory = ssl.install("server", ["ca"], ["leaf"]);
  const { certificates, logged } = open(directory);
  assertEquals([Math.round((certificates.expiresAtMs - Date.now()) / DAY_MS), logged], [10, []]);
  assertMatch(open(directory, 9.5).logged.join(), /expires soon.*ca.crt/);
  assertMatch(verdict(directory, 11), /the CA certificate in \S+ca.crt expired on/);
  assertMatch(verdict(directory, -1), /is not valid before/);
  // The same CA, renewed with its key.
  ssl.make("renewed", { subject: "/CN=ca", flags: "-key ca.key -days 100" });
  assertEquals(verdict(ssl.install("server", ["ca", "renewed"], ["leaf"]), 11), "accepted");
  assertMatch(verdict(directory, 31), /the certificate in \S+tls.crt expired on/);
});

Deno.test(
  "certificates: a CA is rotated file by file, and no set that cannot work is used",
  needs("openssl"),
  () => {
    using ssl = new OpenSsl();
    for (const age of ["old", "new"]) {
      ssl.make(`${age}-ca`, { subject: "/CN=ca" });
      ssl.make(age, { by: `${age}-ca`, subject: "/CN=node.kv", extensions: SERVER });
    }
    ssl.make("alice", { by: "old-ca", extensions: "subjectAltName=DNS:alice.user.kv" });
    ssl.make("renamed", { by: "new-ca", extensions: SERVER });
    const { certificates, logged } = open(ssl.install("server", ["old-ca"], ["old"]));
    certificates.checkServer();
    certificates.pinSubject();
    const step = (trusted: string[], own: string, expected: RegExp) => {
      const before = certificates.pems;
      ssl.install("server", trusted, [own]);
      certificates.reload();
      certificates.reload();
      assertEquals(logged.length, 1);
      assertMatch(logged[0]!, expected);
      assertEquals(certificates.pems === before, logged.pop()!.includes("not used"));
    };
    step(["new-ca"], "old", /not used.*not signed by a CA/);
    step(["old-ca"], "alice", /not used.*lacks the DNS name/);
    step(["old-ca"], "new", /not used.*not signed by a CA/);
    step(["old-ca", "new-ca"], "old", /are used/);
    step(["old-ca", "new-ca"], "new", /are used/);
    step(
      ["new-ca"],
      "renamed",
      /not used.*subject "CN=renamed", but ZooKeeper grants access only to "CN=node.kv"/,
    );
    step(["new-ca"], "new", /are used/);
  },
);

Deno.test(
  "certificates: a client may have another CA than its servers, but keeps a chain that it had",
  needs("openssl"),
  () => {
    using ssl = new OpenSsl();
    ssl.make("servers");
    ssl.make("users");
    ssl.make("alice", {
      by: "users",
      extensions: "subjectAltName=DNS:alice.user.kv\nextendedKeyUsage=clientAuth",
    });
    assertEquals(open(ssl.install("alice", ["servers"], ["alice"])).certificates.subject, "CN=alice");
    const { certificates, logged } = open(ssl.install("alice", ["users"], ["alice"]));
    ssl.install("alice", ["servers"], ["alice"]);
    certificates.reload();
    assertMatch(logged.join(), /not used.*not signed by a CA/);
  },
);

Deno.test("certificates: ZooKeeper needs a subject", needs("openssl"), () => {
  using ssl = new OpenSsl();
  ssl.make("ca");
  ssl.make("leaf", { by: "ca", subject: "/", extensions: "subjectAltName=critical,DNS:node.kv" });
  const { certificates } = open(ssl.install("server", ["ca"], ["leaf"]));
  assertThrows(() => certificates.pinSubject(), KvError, "has an empty subject");
});

Deno.test("certificates: PEM files are read as editors and tools save them", needs("openssl"), () => {
  using ssl = new OpenSsl();
  ssl.make("ca");
  ssl.make("leaf", { by: "ca", extensions: SERVER });
  const directory = ssl.install("server", ["ca"], ["leaf"]);
  const { pems } = open(directory).certificates;
  const forms: ((pem: string) => string | Uint8Array)[] = [
    (pem) => `${pem}\n\n`,
    (pem) => `${pem.trimEnd()} `,
    (pem) => `\ufeff${pem}`,
    (pem) => pem.replaceAll("\n", "\r\n"),
    (pem) => pem.replaceAll("\n", "\r"),
    (pem) => pem.replaceAll("\n", " \t\n    "),
    (pem) => pem.replaceAll("\n", " "),
    (pem) => Buffer.from(`\ufeff${pem}`, "utf16le"),
    (pem) => Buffer.from(`Bag Attributes\n  friendlyName: Zo\u00eb\n${pem}the end`, "latin1"),
  ];
  for (const form of forms) {
    ssl.write("server/ca.crt", form(pems.ca));
    ssl.write("server/tls.crt", form(pems.cert));
    ssl.write("server/tls.key", form(pems.key));
    assertEquals(open(directory).certificates.pems, pems, String(form));
  }
  for (const file of ["tls.crt", "tls.key"]) ssl.write(`server/${file}`, pems.key.trimEnd() + pems.cert);
  assertEquals(open(directory).certificates.pems, pems);
  ssl.write("server/tls.key", ssl.run("ecparam -name prime256v1") + ssl.run("ec -in leaf.key"));
  assertEquals(verdict(directory), "accepted");
});

Deno.test(
  "certificates: a file that cannot be used is refused with its cause, and is never quoted",
  needs("openssl"),
  () => {
    using ssl = new OpenSsl();
    ssl.make("ca");
    ssl.make("leaf", { by: "ca", extensions: SERVER });
    const key = ssl.read("leaf.key");
    const cert = ssl.read("leaf.crt");
    const derOf = (pem: string) => Buffer.from(pem.replaceAll(/-.*-/g, ""), "base64");
    const cases: [file: string, content: string | Uint8Array, RegExp][] = [
      ["tls.key", ssl.run("pkey -in leaf.key -aes128 -passout pass:word"), /encrypted with a passphrase/],
      ["tls.key", ssl.run("ec -in leaf.key -aes128 -passout pass:word"), /encrypted with a passphrase/],
      ["tls.key", derOf(key), /tls.key is binary \(DER/],
      ["tls.crt", derOf(cert), /tls.crt is binary \(DER/],
      ["tls.crt", key, /has no certificate, only a block of type PRIVATE KEY/],
      ["tls.key", key.replace("\nM", "\n%"), /tls.key, line 2: .*not base64/],
      ["tls.key", key.replace(/\n.*\n/, "\n"), /tls.key is corrupt/],
      ["tls.key", ssl.read("ca.key"), /does not match/],
      ["ca.crt", ssl.read("ca.crt") + cert.slice(0, 200), /ca.crt, line \d+: .*truncated/],
      ["ca.crt", "", /has no certificate in PEM/],
      ["ca.crt", "text\n".repeat(300_000), /the limit for this file/],
    ];
    for (const [file, content, expected] of cases) {
      const directory = ssl.install("server", ["ca"], ["leaf"]);
      ssl.write(`server/${file}`, content);
      const message = verdict(directory);
      assertMatch(message, expected);
      assert(!/[A-Za-z0-9+]{30}/.test(message), message);
    }
  },
);

Deno.test(
  "cert: signs with an operator's CA, with the dates of RFC 5280 and no longer than the CA lives",
  needs("openssl"),
  async () => {
    using ssl = new OpenSsl();
    const cert = (...words: string[]) => run(new FakeClient(), "cert", ...words, "--dir", ssl.path);
    const curve = (name: string) => `-newkey ec -pkeyopt ec_paramgen_curve:${name}`;
    for (const flags of [curve("P-384"), curve("P-521"), "-newkey rsa:2048", "-newkey ed25519"]) {
      ssl.make("ca", { subject: "/C=DE/O=Example/CN=Root", flags });
      const [code, , warning] = await cert("node");
      assertEquals(code, 0, String(warning));
      assertMatch(String(warning), /expires with its CA/);
      assertMatch(ssl.run("verify -x509_strict -CAfile ca.crt node/tls.crt"), /OK/);
      assertEquals(
        ssl.run("x509 -noout -enddate -in node/tls.crt"),
        ssl.run("x509 -noout -enddate -in ca.crt"),
      );
      assertEquals(verdict(`${ssl.path}/node`), "accepted");
    }
    ssl.make("ca", { flags: `${P256} -days 36500` });
    await cert("node", "--days", "30000");
    assertEquals(ssl.run("asn1parse -in node/tls.crt").match(/\w+TIME/g), ["UTCTIME", "GENERALIZEDTIME"]);
    ssl.write("ca.key", ssl.read("node/tls.key"));
    assertMatch(String((await cert("node"))[2]), /ca.key matches no certificate/);
    Deno.removeSync(`${ssl.path}/ca.key`);
    assertMatch(String((await cert("ca"))[2]), /ca.crt already exists/);
  },
);

Deno.test("certificates: fuzz: corrupt DER and PEM are parsed or refused", needs("openssl"), async () => {
  using ssl = new OpenSsl();
  const [leaf, ca] = readCertificates(RELEASED);
  const pem = Deno.readFileSync(RELEASED);
  await fuzz(3000, (random) => {
    const corrupt = (original: Uint8Array) => {
      const bytes = [...original];
      for (let edits = 1 + random.below(4); edits > 0; edits--) {
        const byte = () => random.pick([0, 0x30, 0x7f, 0x80, 0x81, 0x83, 0xff, random.below(256)]);
        const removed = random.pick([0, 1, 1, 1, 1, random.below(600)]);
        bytes.splice(random.below(bytes.length), removed, ...random.chance(0.8) ? [byte()] : []);
      }
      return Uint8Array.from(bytes);
    };
    try {
      const bytes = corrupt(random.pick([leaf!, ca!]).der);
      const parsed = parseCertificate(bytes);
      assert(Number.isFinite(parsed.notBeforeMs + parsed.notAfterMs));
      const text = Buffer.from(bytes).toString("latin1").toLowerCase();
      assert(parsed.dnsNames.every((name) => text.includes(name)));
      if (random.chance(0.1)) unsupportedIn(chainOf(parsed, [parsed], [ca!]) ?? [parsed], [ca!]);
    } catch (error) {
      if (!(error instanceof MalformedCertificate)) throw error;
    }
    if (!random.chance(0.1)) return;
    ssl.write("fuzz.pem", corrupt(pem));
    try {
      assert(readCertificates(`${ssl.path}/fuzz.pem`).length > 0);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
    }
  });
});

Deno.test(
  "certificates: a near end and an expiry are troubles, until the files are renewed",
  needs("openssl"),
  () => {
    using ssl = new OpenSsl();
    ssl.make("ca", { flags: `${P256} -days 10` });
    ssl.make("leaf", { by: "ca", extensions: SERVER });
    let days = 0;
    const clock: Clock = { ...systemClock, wallMs: () => Date.now() + days * DAY_MS, every: () => () => {} };
    const certificates = new Certificates(ssl.install("server", ["ca"], ["leaf"]), { clock, log: () => {} });
    const troublesOn = (day: number) => {
      days = day;
      certificates.reload();
      return troublesOf(clock).map(({ name, cause }) => `${name}: ${cause}`).join();
    };
    assertEquals(troublesOn(1), "");
    assertMatch(troublesOn(9.5), /^certificate-ends: \S+ca.crt expires on [^,]+$/);
    assertMatch(troublesOn(11), /^certificate-expired: \S+ca.crt expired on [^,]+$/);
    ssl.make("renewed", { subject: "/CN=ca", flags: "-key ca.key -days 100" });
    ssl.install("server", ["renewed"], ["leaf"]);
    assertEquals(troublesOn(11), "");
  },
);
