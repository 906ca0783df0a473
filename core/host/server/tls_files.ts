/** The certificates and the policy of `tls-port`. They follow CONFIG SET, and the files on disk. */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { fittingHandshake, readCaDirectory } from "./ca_files.ts";
import { pathOf, type Plan, presentConf, wrongDirective } from "./plan.ts";
import type { Objection } from "../../frontend/config/store.ts";
import type { Conf, ParameterName } from "../../frontend/config/parameters.ts";
import { type Pems, RELOAD_PERIOD_MS, type ServerCertificates } from "../../tls/certificates.ts";
import { firstToExpire, unsupportedIn } from "../../tls/chain.ts";
import { certificatesToPem, readCertificates, readPrivateKey } from "../../tls/pem.ts";
import type { Certificate } from "../../tls/x509.ts";
import { messageOf, quietly } from "../../platform/errors.ts";
import { Listeners } from "../../platform/listeners.ts";
import type { Cancel, World } from "../../platform/ports.ts";
import type { TlsPolicy } from "../../rpc/handshakes.ts";
import { Trouble } from "../../platform/troubles.ts";
import { ExpiryWatch } from "../../tls/expiry.ts";

const NAMES = [
  "tls-cert-file",
  "tls-key-file",
  "tls-ca-cert-file",
  "tls-ca-cert-dir",
  "tls-auth-clients",
  "tls-protocols",
] as const;
const CLIENT_CERTIFICATE = { yes: "required", no: "none", optional: "optional" } as const;

/** The certificates and the policy with which `tls-port` makes a handshake. */
interface Setup {
  readonly pems: Pems;
  readonly policy: TlsPolicy;
  /** The first of its own certificates to expire, and their file. The certificates of `--tls` report their end themselves. */
  readonly limiting?: { readonly certificate: Certificate; readonly path: string };
}

class WrongParameter extends Error implements Objection {
  constructor(readonly parameter: ParameterName, readonly problem: string) {
    super(`${parameter}: ${problem}`);
  }
}

/**
 * The certificates and policy of `tls-port`, which are reloaded when they change. A renewal replaces the files one by
 * one, so the previous ones stay in use until the new ones fit together.
 */
export class TlsFiles implements ServerCertificates {
  #current: Setup;
  /** Why the files on disk are not in use. */
  readonly #rejection: Trouble;
  readonly #expiry: ExpiryWatch;
  readonly #changed = new Listeners<[]>();

  /**
   * Reads the files, and follows CONFIG SET from then on.
   *
   * @param cluster the certificates of `--tls`, which serve if no directive names any
   * @throws KvError `invalid`
   */
  constructor(
    private readonly plan: Plan,
    private readonly cluster: ServerCertificates | undefined,
    private readonly world: Pick<World, "clock" | "log">,
  ) {
    this.#rejection = new Trouble(world, "certificate-files");
    this.#expiry = new ExpiryWatch(world);
    try {
      this.#current = this.#read();
    } catch (error) {
      throw error instanceof WrongParameter ? wrongDirective(plan, error.parameter, error.problem) : error;
    }
    const concerns = (changes: Partial<Conf>) => NAMES.some((name) => name in changes);
    plan.parameters.addCheck((changes) => concerns(changes) ? this.#objectionTo(changes) : undefined);
    plan.parameters.onChange((changes) => {
      if (concerns(changes)) this.#reload();
    });
  }

  get pems(): Pems {
    return this.#current.pems;
  }

  get policy(): TlsPolicy {
    return this.#current.policy;
  }

  /** Calls `listener` after each reload. The files are polled until the subscription is cancelled. */
  onChange(listener: () => void): Cancel {
    this.#checkExpiry();
    const cancels = [
      this.#changed.add(listener),
      this.world.clock.every(RELOAD_PERIOD_MS, () => this.#reload()),
      () => this.#rejection.clear(),
      () => this.#expiry.stop(),
    ];
    return () => cancels.forEach((cancel) => cancel());
  }

  /** Does nothing. Only Redis clients connect here, so the certificate need not be that of a kv server. */
  checkServer(): void {}

  #objectionTo(changes: Partial<Conf>): Objection | undefined {
    try {
      this.#read(changes);
      return undefined;
    } catch (error) {
      if (error instanceof WrongParameter) return error;
      throw error;
    }
  }

  #reload(): void {
    try {
      this.#adopt(this.#read());
      this.#rejection.resolve();
    } catch (error) {
      this.#rejection.report(error);
    }
    this.#checkExpiry();
  }

  #checkExpiry(): void {
    const { limiting } = this.#current;
    if (limiting === undefined) this.#expiry.stop();
    else this.#expiry.check(limiting.certificate, limiting.path);
  }

  #adopt(found: Setup): void {
    const textOf = ({ pems, policy }: Setup) => JSON.stringify([pems, policy]);
    if (textOf(found) === textOf(this.#current)) return;
    this.#current = found;
    this.#changed.emit();
    const ends = new Date(new X509Certificate(found.pems.cert).validTo).toISOString();
    this.world.log("info", "tls-port uses new certificates or settings", { ends });
  }

  /** Reads the certificates and the policy as they would be after these changes. Throws {@link WrongParameter}. */
  #read(changes: Partial<Conf> = {}): Setup {
    const conf = { ...presentConf(this.plan), ...changes };
    const namesNone = !conf["tls-cert-file"] && !conf["tls-ca-cert-file"] && !conf["tls-ca-cert-dir"];
    const policy = policyOf(conf);
    if (namesNone && this.cluster !== undefined) return { policy, pems: this.cluster.pems };
    const own = readFile(conf, "tls-cert-file", readCertificates);
    // The file may end with an old cross-signature, which clients that trust the newer root ignore.
    const certificate = firstToExpire(own.slice(0, 2));
    return { policy, pems: pemsOf(conf, own), limiting: { certificate, path: conf["tls-cert-file"] } };
  }
}

function policyOf(conf: Conf): TlsPolicy {
  const named = conf["tls-protocols"].map((word) => word.toLowerCase());
  const versions = (["TLSv1.2", "TLSv1.3"] as const)
    .filter((each) => named.length === 0 || named.includes(each.toLowerCase()));
  if (versions.length === 0) throw new WrongParameter("tls-protocols", "kv needs TLSv1.2 or TLSv1.3");
  return {
    clientCertificate: CLIENT_CERTIFICATE[conf["tls-auth-clients"]],
    minVersion: versions[0]!,
    maxVersion: versions.at(-1)!,
  };
}

function pemsOf(conf: Conf, own: readonly Certificate[]): Pems {
  const key = readFile(conf, "tls-key-file", readPrivateKey);
  const leaf = own.slice(0, 1);
  const unsupported = unsupportedIn(leaf, leaf);
  if (unsupported !== undefined) throw new WrongParameter("tls-cert-file", `it ${unsupported.problem}`);
  const cert = certificatesToPem(own);
  if (!quietly(() => new X509Certificate(cert).checkPrivateKey(createPrivateKey(key)))) {
    throw new WrongParameter("tls-key-file", "it does not match the first certificate of tls-cert-file");
  }
  if (conf["tls-auth-clients"] === "no") return { cert, key, ca: cert };
  return { cert, key, ca: authoritiesOf(conf, own) };
}

function authoritiesOf(conf: Conf, own: readonly Certificate[]): string {
  const hasDirectory = conf["tls-ca-cert-dir"] !== "";
  const needsFile = conf["tls-ca-cert-file"] !== "" || !hasDirectory;
  const all = [
    ...needsFile ? readFile(conf, "tls-ca-cert-file", readCertificates) : [],
    ...hasDirectory ? readFile(conf, "tls-ca-cert-dir", readCaDirectory) : [],
  ];
  if (all.length > 0) return certificatesToPem(fittingHandshake(all, own));
  throw new WrongParameter(
    "tls-ca-cert-dir",
    "it has no certificate under a hashed name: run openssl rehash on it",
  );
}

function readFile<T>(
  conf: Conf,
  name: `tls-${"cert" | "key" | "ca-cert"}-file` | "tls-ca-cert-dir",
  read: (path: string) => T,
): T {
  const path = pathOf({ conf }, name);
  if (path === undefined) {
    const alternative = name === "tls-ca-cert-file" ? ", tls-ca-cert-dir, or tls-auth-clients no" : "";
    throw new WrongParameter("tls-port", `it needs ${name}${alternative}`);
  }
  try {
    return read(path);
  } catch (error) {
    throw new WrongParameter(name, messageOf(error));
  }
}
