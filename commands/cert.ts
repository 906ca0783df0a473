/** `kv cert`: creates a CA, and the server and user certificates that it signs. */

import { createPrivateKey, type KeyObject, randomBytes, X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { dirname } from "node:path";
import { newKeyPair, selfIssuer, signCertificate } from "./cert/sign.ts";
import { type Command, ExitCode, flag, printOutcome, UsageError } from "./framework/command.ts";
import { certificateNameFault } from "../core/acl/users.ts";
import { CERTIFICATE_FILES, nameOfUser, SERVER_NAME } from "../core/platform/certificates.ts";
import { chainOf, firstToExpire } from "../core/platform/certificates/chain.ts";
import { certificatesToPem, readCertificates, readPrivateKey } from "../core/platform/certificates/pem.ts";
import type { Certificate } from "../core/platform/certificates/x509.ts";
import { KvError, messageOf } from "../core/platform/errors.ts";
import { environment } from "../core/platform/system.ts";
import { excerpt } from "../core/platform/text.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const DEFAULT_DAYS = 3650;
const CA_KEY = "ca.key";
/** Where `kv up --tls` keeps its CA by default. */
const CA_OF_UP = "kv-data/certs";

export const certCommand: Command = {
  summary: "create TLS certificates for servers and users",
  usage: "cert ca|node|user [NAME...] [flags]",
  description: `Creates the certificates with which servers and users authenticate each other over TLS.

  ca             creates a CA: ca.crt and ca.key. Do this once, or put your own CA's two files into
                 the directory. Keep ca.key safe: it can sign a certificate for any identity
  node [NAME...] creates the directory "node", which all servers can share. Set tls: certs/node in
                 cfg.yaml. Add the servers' host names or IP addresses for clients that verify them,
                 such as browsers, Prometheus and stock gRPC clients. A name may begin with "*.",
                 as for the pods of a StatefulSet
  user NAME      creates a directory for a user, who sets KV_TLS=certs/NAME. kv user grants the rights

Run node or user again to renew a certificate. Servers load new files within 5 s, without a restart.
A certificate expires with its CA at the latest. kv up --tls has its own CA: use --dir ${CA_OF_UP}.`,
  examples: ["kv cert ca", "kv cert node db1.example.com 10.0.0.1", "kv cert user alice --days 90"],
  arity: [1, 100],
  choices: ["ca", "node", "user"],
  flags: [
    flag("dir DIR", "the CA's directory; the other directories are created in it", { default: "certs" }),
    flag("days N", "validity in days", {
      min: 1,
      max: 36_500,
      unitMs: DAY_MS,
      default: String(DEFAULT_DAYS),
    }),
  ],
  run(context) {
    const { args: [kind, ...names], flags, io } = context;
    const print = (text: string) => printOutcome(context, undefined, text);
    const directory = flags.required("dir");
    const days = Number(flags.required("days"));
    if (kind === "ca") {
      if (names.length > 0) throw new UsageError("kv cert ca takes no name");
      makeCa(directory, days);
      print(`made ${directory}/${CERTIFICATE_FILES.ca} and ${directory}/${CA_KEY}; next: kv cert node\n`);
      return Promise.resolve(ExitCode.done);
    }
    const { path, notAfterMs } = issue(
      directory,
      kind === "node" ? nodeHolder(names) : userHolder(names),
      days,
    );
    print(
      kind === "node"
        ? `made ${path}: copy it to each server, and set tls: ${path} in cfg.yaml\n`
        : `made ${path}: give it to the user, who sets KV_TLS=${path}. Next: kv user add ${names[0]}\n`,
    );
    if (notAfterMs < Date.now() + (days - 1) * DAY_MS) {
      io.err(`it expires with its CA on ${new Date(notAfterMs).toISOString()}, in less than ${days} days`);
    }
    return Promise.resolve(ExitCode.done);
  },
};

/**
 * Creates the certificates that a local cluster still lacks. Returns the directory that its servers and clients use.
 */
export function ensureCertificates(directory: string): string {
  const node = `${directory}/node`;
  if (exists(`${node}/${CERTIFICATE_FILES.key}`)) return node;
  if (!exists(`${directory}/${CA_KEY}`)) makeCa(directory, DEFAULT_DAYS);
  return issue(directory, nodeHolder([]), DEFAULT_DAYS).path;
}

function makeCa(directory: string, days: number): void {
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
interface Holder {
  readonly subdirectory: string;
  readonly commonName: string;
  readonly names: readonly string[];
}

/**
 * Describes the servers' certificate. Its common name must never change, because ZooKeeper's ACLs name the servers by
 * their subject.
 */
function nodeHolder(names: readonly string[]): Holder {
  const isHostName = (name: string) => /^(\*\.(?=.+\.))?[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?$/i.test(name);
  const wrong = names.find((name) => !isHostName(name) && (isIP(name) === 0 || name.includes("%")));
  if (wrong !== undefined) {
    throw new UsageError(
      `"${excerpt(wrong)}" is neither a host name, a wildcard such as *.db.example.com, nor an IP address`,
    );
  }
  const all = new Set([SERVER_NAME, "localhost", "127.0.0.1", "::1", ...names]);
  return { subdirectory: "node", commonName: SERVER_NAME, names: [...all] };
}

function userHolder([name = "", ...more]: readonly string[]): Holder {
  const fault = more.length > 0 ? "kv cert user takes one name" : certificateNameFault(excerpt(name));
  if (fault !== undefined) throw new UsageError(fault);
  if (name === "node") throw new UsageError('the directory "node" is for servers: choose another name');
  return { subdirectory: name, commonName: name, names: [nameOfUser(name)] };
}

function issue(directory: string, holder: Holder, days: number): { path: string; notAfterMs: number } {
  const { privateKey: caKey, certificate, trusted } = readCa(directory);
  const caEndMs = firstToExpire(chainOf(certificate, [], trusted) ?? [certificate]).notAfterMs;
  if (caEndMs <= Date.now()) {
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
  const nowMs = Date.now();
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
