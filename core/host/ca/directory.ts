/** A CA in a directory: creates it, and issues certificates into its subdirectories. */

import { createPrivateKey, type KeyObject, randomBytes, X509Certificate } from "node:crypto";
import { dirname } from "node:path";
import { newKeyPair, selfIssuer, signCertificate } from "./sign.ts";
import { CERTIFICATE_FILES, SERVER_NAME } from "../../tls/certificates.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { environment, systemClock } from "../../platform/system.ts";
import { chainOf, firstToExpire } from "../../tls/chain.ts";
import { certificatesToPem, readCertificates, readPrivateKey } from "../../tls/pem.ts";
import type { Certificate } from "../../tls/x509.ts";

const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;
export const DEFAULT_DAYS = 3650;
export const CA_KEY = "ca.key";
/** Where `kv up --tls` keeps its CA by default. */
export const CA_OF_UP = "kv-data/certs";

/**
 * Creates the certificates that a local cluster still lacks. Returns the directory that its servers and clients use.
 */
export function ensureCertificates(directory: string): string {
  const node = `${directory}/node`;
  if (exists(`${node}/${CERTIFICATE_FILES.key}`)) return node;
  if (!exists(`${directory}/${CA_KEY}`)) makeCa(directory, DEFAULT_DAYS);
  return issue(directory, nodeHolder([]), DEFAULT_DAYS).path;
}

/** Creates a CA. Throws KvError `refused` if the directory has one. */
export function makeCa(directory: string, days: number): void {
  const taken = [CA_KEY, CERTIFICATE_FILES.ca].map((name) => `${directory}/${name}`).find(exists);
  if (taken !== undefined) {
    const why = "A new CA would not accept the certificates of the present one";
    throw new KvError(
      "refused",
      `${taken} already exists. ${why}: create it in another directory, with --dir`,
    );
  }
  const keys = newKeyPair();
  // ZooKeeper 3.8 trusts only one CA of each name, and during a rotation it must trust two.
  const commonName = `kv CA ${randomBytes(4).toString("hex")}`;
  const request = { commonName, publicKey: keys.publicKey, names: [], ...validity(days) };
  const signed = signCertificate(request, selfIssuer(commonName, keys));
  write(directory, { [CA_KEY]: toPem(keys.privateKey), [CERTIFICATE_FILES.ca]: signed });
}

/** The server or user for whom a certificate is issued. */
export interface Holder {
  readonly subdirectory: string;
  readonly commonName: string;
  readonly names: readonly string[];
}

/**
 * Describes the servers' certificate. Its common name must never change, because ZooKeeper's ACLs name the servers by
 * their subject.
 */
export function nodeHolder(names: readonly string[]): Holder {
  const all = new Set([SERVER_NAME, "localhost", "127.0.0.1", "::1", ...names]);
  return { subdirectory: "node", commonName: SERVER_NAME, names: [...all] };
}

/** Signs a certificate for a new key, and writes both into the holder's subdirectory. */
export function issue(directory: string, holder: Holder, days: number): { path: string; notAfterMs: number } {
  const { privateKey: caKey, certificate, trusted } = readCa(directory);
  const caEndMs = firstToExpire(chainOf(certificate, [], trusted) ?? [certificate]).notAfterMs;
  if (caEndMs <= systemClock.wallMs()) {
    const what = `the CA in ${directory} expired on ${new Date(caEndMs).toISOString()}`;
    throw new KvError("invalid", `${what}: create a new one in another directory, with kv cert ca --dir`);
  }
  const { publicKey, privateKey } = newKeyPair();
  const dates = validity(days, caEndMs);
  const signed = signCertificate({ ...holder, publicKey, ...dates }, { ...certificate, privateKey: caKey });
  const { ca, cert, key } = CERTIFICATE_FILES;
  const path = `${directory}/${holder.subdirectory}`;
  write(path, { [ca]: certificatesToPem(trusted), [key]: toPem(privateKey), [cert]: signed });
  return { path, notAfterMs: dates.notAfterMs };
}

/**
 * Reads the CA's key and certificates. The file may hold several certificates, as during a rotation. The one that
 * matches the key signs.
 */
function readCa(
  directory: string,
): { privateKey: KeyObject; certificate: Certificate; trusted: Certificate[] } {
  const keyPath = `${directory}/${CA_KEY}`;
  const caPath = `${directory}/${CERTIFICATE_FILES.ca}`;
  if (!exists(keyPath)) throw new KvError("invalid", `${keyPath} does not exist. ${whereToFindCa()}`);
  const pem = readPrivateKey(keyPath);
  const trusted = readCertificates(caPath);
  let privateKey: KeyObject;
  try {
    privateKey = createPrivateKey(pem);
  } catch (error) {
    throw new KvError("invalid", `${keyPath} is corrupt, or its type is not supported: ${messageOf(error)}`);
  }
  const [certificate] = trusted.filter(({ der }) => new X509Certificate(der).checkPrivateKey(privateKey))
    .sort((a, b) => b.notAfterMs - a.notAfterMs);
  if (certificate === undefined) {
    throw new KvError("invalid", `${keyPath} matches no certificate in ${caPath}`);
  }
  if (!certificate.isCa) {
    throw new KvError("invalid", `${caPath} is not a CA certificate: it lacks the basic constraint CA:TRUE`);
  }
  return { privateKey, certificate, trusted };
}

/**
 * Returns advice for a missing CA. It points to an existing CA if it finds one, since a running cluster would not
 * accept the certificates of a new one.
 */
function whereToFindCa(): string {
  const inUse = environment("KV_TLS");
  const found = [...inUse ? [dirname(inUse)] : [], CA_OF_UP].find((each) => exists(`${each}/${CA_KEY}`));
  return found === undefined
    ? `Name your CA's directory with --dir (that of kv up --tls is DIR/certs), or create a CA with kv cert ca`
    : `There is a CA in ${found}: add --dir ${found}`;
}

/** Returns the validity period of a new certificate. It begins an hour ago, for machines whose clock is behind. */
function validity(days: number, latestMs = Infinity): { notBeforeMs: number; notAfterMs: number } {
  const nowMs = systemClock.wallMs();
  return { notBeforeMs: nowMs - HOUR_MS, notAfterMs: Math.min(latestMs, nowMs + days * DAY_MS) };
}

function toPem(privateKey: KeyObject): string {
  return privateKey.export({ type: "pkcs8", format: "pem" }).toString();
}

/** Writes the files into the directory, readable only by their owner. Each file is replaced atomically. */
function write(directory: string, files: Readonly<Record<string, string>>): void {
  Deno.mkdirSync(directory, { recursive: true, mode: 0o700 });
  for (const [name, text] of Object.entries(files)) {
    const path = `${directory}/${name}`;
    Deno.writeTextFileSync(`${path}.new`, text, { mode: 0o600 });
    Deno.renameSync(`${path}.new`, path);
  }
}

function exists(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}
