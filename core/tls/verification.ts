/**
 * Verifies the certificates of TLS peers. Every connection of kv passes through here, because the verdict of Deno's
 * `node:tls` (2.9) is wrong in three cases:
 * - If it cannot parse a certificate of a server, it compares only the names of the issuers, and no signature or date.
 * - If it cannot parse a peer's own certificate, it does not check that the peer has the key. kv cannot make up for that,
 *   so it refuses those: X.509 version 1, and any other encoding than DER.
 * - It takes every client that resumes a session for verified, whatever its certificate is.
 *
 * It also ignores some of what `constraints.ts` checks. Deno 2.9.11 has only the last of the three faults, but kv and its
 * client run on any Deno 2.9. tests/unit/tls/peers_test.ts fails when that fault is repaired too.
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import type { DetailedPeerCertificate, PeerCertificate, TLSSocket } from "node:tls";
import { messageOf, quietly } from "../platform/errors.ts";
import { LruCache } from "../platform/lru_cache.ts";
import { systemClock } from "../platform/system.ts";
import { CHAIN_LENGTH_MAX, chainOf, firstToExpire, unsupportedIn } from "./chain.ts";
import { keepsToConstraints, maySignHandshakes, unfitIssuerIn } from "./constraints.ts";
import { allows, type Certificate, parseCertificate, type Usage } from "./x509.ts";

/** The advice in the error for a certificate of X.509 version 1, which has no extensions. */
export const VERSION_1_ADVICE =
  "Issue it again with any extension, such as: openssl x509 -req -extfile <(echo basicConstraints=CA:FALSE) ...";

/**
 * Whether the runtime is Deno, whose verification kv must repeat. Node and Bun, on which kv's client also runs, verify
 * with OpenSSL or its fork.
 */
const IS_DENO = "Deno" in globalThis;

/**
 * A cache of verified chains: when each expires, by a hash of all inputs of its verification. The connections of a pool
 * share one chain.
 */
const verifiedUntilMs = new LruCache<number>(1 << 20, () => 0);

/** Says why a certificate with a good chain is not that of the wanted server. */
type NameCheck = (certificate: PeerCertificate) => Error | undefined;

/** Options of `tls.connect`, and of the libraries that call it. */
export interface Verification {
  /** Stated, so that NODE_TLS_REJECT_UNAUTHORIZED has no effect. */
  readonly rejectUnauthorized: true;
  checkServerIdentity(host: string, certificate: PeerCertificate): Error | undefined;
}

/** The options with which a connection verifies its server. `ca` has the trusted certificates, in PEM. */
export function verifiedServer(ca: string, checkName: NameCheck): Verification {
  return {
    rejectUnauthorized: true,
    checkServerIdentity(_, certificate) {
      const problem = IS_DENO ? problemOf(() => certificate, ca, "serverAuth") : undefined;
      if (problem === undefined) return checkName(certificate);
      return Object.assign(new Error(`the server's certificate ${problem}`), { code: "CERT_REJECTED" });
    },
  };
}

/** What is wrong with the dates of the certificates that the peer has sent, such as "has expired on ...", if anything. */
export function wrongDateAt(socket: TLSSocket): string | undefined {
  const sent = quietly(() => encodingsOf(socket.getPeerCertificate(true))) ?? [];
  return sent.flatMap(parsedIfPossible).flatMap((each) => wrongDateOf(each, systemClock.wallMs()) ?? [])[0];
}

function wrongDateOf({ notBeforeMs, notAfterMs }: Certificate, nowMs: number): string | undefined {
  if (nowMs > notAfterMs) return `has expired on ${new Date(notAfterMs).toISOString()}`;
  return nowMs < notBeforeMs ? `is not valid before ${new Date(notBeforeMs).toISOString()}` : undefined;
}

/** Why the certificate that a client has sent does not count, such as "has expired"; undefined if it counts. */
export function problemOfClient(socket: TLSSocket, ca: string): string | undefined {
  const problem = problemOf(() => socket.getPeerCertificate(true), ca, "clientAuth");
  if (problem !== undefined || socket.authorized) return problem;
  return `is refused by the TLS library: ${socket.authorizationError}`;
}

function problemOf(peer: () => PeerCertificate, ca: string, usage: Usage): string | undefined {
  try {
    const sent = encodingsOf(peer());
    const key = createHash("sha256").update(JSON.stringify([usage, ca, sent.map(base64Of)])).digest("base64");
    const nowMs = systemClock.wallMs();
    if (nowMs <= (verifiedUntilMs.get(key) ?? -Infinity)) return undefined;
    const found = verifiedChain(sent, trustedIn(ca), usage, nowMs);
    if (typeof found === "string") return found;
    verifiedUntilMs.set(key, firstToExpire(found).notAfterMs);
    return undefined;
  } catch (error) {
    return `cannot be read: ${messageOf(error)}`;
  }
}

/** The chain from the first certificate to a trusted one, or else what is wrong. */
function verifiedChain(
  sent: readonly Buffer[],
  trusted: readonly Certificate[],
  usage: Usage,
  nowMs: number,
): Certificate[] | string {
  const leaf = parseCertificate(sent[0] ?? Buffer.alloc(0));
  const intermediates = sent.slice(1).flatMap(parsedIfPossible);
  const isCurrent = ({ notBeforeMs, notAfterMs }: Certificate) => notBeforeMs <= nowMs && nowMs <= notAfterMs;
  const wrongDate = wrongDateOf(leaf, nowMs);
  if (wrongDate !== undefined) return wrongDate;
  const chain = chainOf(leaf, intermediates.filter(isCurrent), trusted.filter(isCurrent));
  if (chain === undefined) return "has an issuer that is not trusted, or not valid at this time";
  if (!leaf.isVersion3) {
    return `is of X.509 version 1, for which kv cannot check that the peer has the key. ${VERSION_1_ADVICE}`;
  }
  if (!leaf.hasStrictEnvelope || !leaf.der.equals(sent[0]!)) return "is not encoded as its CA has issued it";
  if (!allows(leaf, usage)) return `lacks the extended key usage ${usage}`;
  if (!chain.every((each) => allows(each, usage))) {
    return `has a CA that lacks the extended key usage ${usage}`;
  }
  if (!maySignHandshakes(leaf, usage)) return "lacks the key usage digitalSignature";
  const unsupported = unfitIssuerIn(chain) ?? unsupportedIn(chain, trusted);
  if (unsupported !== undefined) {
    return unsupported.certificate === leaf ? unsupported.problem : `has a CA that ${unsupported.problem}`;
  }
  return keepsToConstraints(chain, usage) ? chain : "is one that its CA may not issue";
}

/**
 * Returns the DER of each certificate that the peer sent. The runtime links each one to the next, and a root to itself.
 */
function encodingsOf(peer: PeerCertificate): Buffer[] {
  const linked: Partial<DetailedPeerCertificate>[] = [peer];
  while (linked.length < CHAIN_LENGTH_MAX) {
    const next = linked.at(-1)!.issuerCertificate;
    if (!next || linked.includes(next)) break;
    linked.push(next);
  }
  return linked.flatMap(({ raw }) => raw === undefined ? [] : [Buffer.from(raw)]);
}

function base64Of(bytes: Buffer): string {
  return bytes.toString("base64");
}

function trustedIn(pem: string): Certificate[] {
  const blocks = pem.matchAll(/-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----([^-]*)/g);
  return [...blocks].flatMap(([, base64]) => parsedIfPossible(Buffer.from(base64!, "base64")));
}

/**
 * Returns the parsed certificate, or an empty list if it is malformed. Such a certificate is in no chain, and does not
 * spoil the others.
 */
function parsedIfPossible(der: Buffer): Certificate[] {
  try {
    return [parseCertificate(der)];
  } catch {
    return [];
  }
}
