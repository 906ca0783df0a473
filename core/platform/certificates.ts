/** Certificates and tokens: what this process shows to others, whom it believes, and who they are. */

import { createHash, createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { parseCertificate } from "./certificates/x509.ts";
import { KvError, messageOf } from "./errors.ts";
import { Listeners } from "./listeners.ts";
import type { Cancel, Peer, World } from "./ports.ts";

/** Servers have this name in their certificates, whatever their address is. */
export const SERVER_NAME = "node.kv";
const USER_SUFFIX = ".user.kv";

/** The name in the certificate of a user. */
export function nameOfUser(user: string): string {
  return user + USER_SUFFIX;
}

/** A certificate as the TLS library hands it over. It is an empty object if the peer sent none. */
type PeerCertificate = { readonly raw?: Uint8Array } | undefined;

/** The identity that a certificate states. The caller has verified its chain. A malformed one states none. */
export function identityOf(certificate: PeerCertificate): Pick<Peer, "isMember" | "user"> {
  const names = dnsNamesOf(certificate);
  const user = names.find((name) => name.endsWith(USER_SUFFIX))?.slice(0, -USER_SUFFIX.length);
  return { isMember: names.includes(SERVER_NAME), user };
}

function dnsNamesOf(certificate: PeerCertificate): readonly string[] {
  try {
    return certificate?.raw === undefined ? [] : parseCertificate(certificate.raw).dnsNames;
  } catch {
    return [];
  }
}

/** The `checkServerIdentity` option of a connection to a kv server. The default one splits the names as text. */
export function checkServerIdentity(_host: string, certificate: PeerCertificate): Error | undefined {
  if (identityOf(certificate).isMember) return undefined;
  const error = new Error(`the server's certificate does not have the name ${SERVER_NAME}`);
  return Object.assign(error, { code: "ERR_TLS_CERT_ALTNAME_INVALID" });
}

/** The ring has this of a token. A token is random, so nobody finds it by trying. */
export function hashOfToken(token: string): string {
  return createHash("sha256").update(token).digest("hex");
}

/** The files of a folder with certificates, in PEM. Kubernetes has the same names. */
export const CERTIFICATE_FILES = { ca: "ca.crt", cert: "tls.crt", key: "tls.key" } as const;

type Pems = Readonly<Record<keyof typeof CERTIFICATE_FILES, string>>;

/** By the wall clock. */
type Times = Readonly<{ endsMs: number; warnFromMs: number }>;

const LOOK_PERIOD_MS = 5000;
const WARN_PERIOD_MS = 86_400_000;
/** A warning comes when only this share of its time is left. Programs renew certificates long before. */
const LAST_SHARE = 0.1;

/**
 * Reads the files of a folder, and new ones while the process runs. Files are copied one after the other. So those that
 * do not fit together are not used.
 */
export class Certificates {
  #used: Pems;
  #times: Times;
  #refused: string | undefined;
  #warnedMs = -Infinity;
  readonly #changed = new Listeners<[]>();
  readonly #stop: Cancel;

  /** @throws KvError `invalid` */
  constructor(private readonly folder: string, private readonly world: Pick<World, "clock" | "log">) {
    this.#used = this.#read();
    this.#times = this.#check(this.#used);
    this.#warn();
    this.#stop = world.clock.every(LOOK_PERIOD_MS, () => this.look());
  }

  /** For connections that begin now. */
  get pems(): Pems {
    return this.#used;
  }

  /** By the wall clock; Infinity: there is only an authority. */
  get endsMs(): number {
    return this.#times.endsMs;
  }

  /** @throws KvError `invalid` if others would not take this process for a server */
  checkServer(): void {
    const { cert } = this.#used;
    if (cert !== "" && identityOf(new X509Certificate(cert)).isMember) return;
    const what = `the certificate in ${this.folder} is not that of a server: make one with kv cert node`;
    throw new KvError("invalid", what);
  }

  onChange(listener: () => void): Cancel {
    return this.#changed.add(listener);
  }

  close(): void {
    this.#stop();
  }

  /** Uses the files as they are now, if they are good. */
  look(): void {
    this.#warn();
    try {
      const found = this.#read();
      const isSame = found.ca === this.#used.ca && found.cert === this.#used.cert &&
        found.key === this.#used.key;
      if (!isSame) this.#use(found);
      this.#refused = undefined;
    } catch (error) {
      const reason = messageOf(error);
      if (reason === this.#refused) return;
      this.#refused = reason;
      this.world.log("warn", "new certificates are not used, the former ones stay", { reason });
    }
  }

  #use(found: Pems): void {
    this.#times = this.#check(found);
    this.#used = found;
    this.world.log("info", "new certificates are used", { folder: this.folder });
    this.#changed.tell();
  }

  #warn(): void {
    const nowMs = this.world.clock.wallMs();
    if (nowMs < this.#times.warnFromMs || nowMs - this.#warnedMs < WARN_PERIOD_MS) return;
    this.#warnedMs = nowMs;
    const what = "the certificate ends soon, and then nobody connects: copy a new one into the folder";
    this.world.log("warn", what, { folder: this.folder, ends: new Date(this.#times.endsMs).toISOString() });
  }

  /** A client that shows a token needs no certificate of its own. */
  #read(): Pems {
    const { ca, cert, key } = CERTIFICATE_FILES;
    const isAnonymous = !existsSync(`${this.folder}/${cert}`) && !existsSync(`${this.folder}/${key}`);
    const read = (name: string) => {
      const path = `${this.folder}/${name}`;
      try {
        return readFileSync(path, "utf8");
      } catch (error) {
        const way = "tls names a folder with the files that kv cert makes";
        throw new KvError("invalid", `${path} cannot be read: ${messageOf(error)}; ${way}`, {}, {
          cause: error,
        });
      }
    };
    return isAnonymous
      ? { ca: read(ca), cert: "", key: "" }
      : { ca: read(ca), cert: read(cert), key: read(key) };
  }

  #check(pems: Pems): Times {
    const parsed = <T>(file: keyof Pems, parse: (pem: string) => T): T => {
      try {
        return parse(pems[file]);
      } catch (error) {
        const path = `${this.folder}/${CERTIFICATE_FILES[file]}`;
        throw new KvError("invalid", `${path} is damaged, or not in PEM: ${messageOf(error)}`);
      }
    };
    parsed("ca", (pem) => new X509Certificate(pem));
    if (pems.cert === "") return { endsMs: Infinity, warnFromMs: Infinity };
    const certificate = parsed("cert", (pem) => new X509Certificate(pem));
    if (!certificate.checkPrivateKey(parsed("key", (pem) => createPrivateKey(pem)))) {
      const { cert, key } = CERTIFICATE_FILES;
      throw new KvError("invalid", `${cert} and ${key} in ${this.folder} do not belong together`);
    }
    const endsMs = Date.parse(certificate.validTo);
    if (endsMs > this.world.clock.wallMs()) {
      return { endsMs, warnFromMs: endsMs - LAST_SHARE * (endsMs - Date.parse(certificate.validFrom)) };
    }
    throw new KvError("invalid", `the certificate in ${this.folder} has ended on ${certificate.validTo}`);
  }
}

/** `tls` is as in the settings. Undefined: nothing is encrypted. */
export function certificatesIn(
  tls: string | undefined,
  world: Pick<World, "clock" | "log">,
): Certificates | undefined {
  return tls === undefined || tls === "off" ? undefined : new Certificates(tls, world);
}
