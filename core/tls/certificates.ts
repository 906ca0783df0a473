/** The TLS files of this process, verified and reloaded while it runs; and the identities that certificates state. */

import { createHash, createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { chainOf, firstToExpire, unsupportedIn } from "./chain.ts";
import { maySignHandshakes, unfitIssuerIn } from "./constraints.ts";
import { certificatesToPem, readCertificates, readPrivateKey } from "./pem.ts";
import { allows, type Certificate, parseCertificate, type Usage } from "./x509.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { Listeners } from "../platform/listeners.ts";
import type { Cancel, Claims, World } from "../platform/ports.ts";
import { isMissingFile } from "../platform/file_input.ts";
import type { TlsTransition, TlsUse } from "./transition.ts";
import { Trouble } from "../platform/troubles.ts";
import { ExpiryWatch } from "./expiry.ts";

/** Every server has this DNS name in its certificate, whatever its address is. */
export const SERVER_NAME = "node.kv";
const USER_SUFFIX = ".user.kv";

/** The DNS name in a user's certificate. */
export function nameOfUser(user: string): string {
  return user + USER_SUFFIX;
}

/** A certificate as the TLS library hands it over. It is an empty object if the peer sent none. */
export type PeerCertificate = { readonly raw?: Uint8Array } | undefined;

/** The identity that a certificate states. The caller has verified its chain. A malformed one states none. */
export function identityOf(certificate: PeerCertificate): Pick<Claims, "isMember" | "user"> {
  const names = namesOf(certificate).dnsNames;
  const user = names.find((name) => name.endsWith(USER_SUFFIX))?.slice(0, -USER_SUFFIX.length);
  return { isMember: names.includes(SERVER_NAME), user };
}

/** The names that a certificate states. A malformed one states none. */
export function namesOf(certificate: PeerCertificate): Pick<Certificate, "dnsNames" | "ipAddresses"> {
  const none = { dnsNames: [], ipAddresses: [] };
  try {
    return certificate?.raw === undefined ? none : parseCertificate(certificate.raw);
  } catch {
    return none;
  }
}

/**
 * Returns an error unless the certificate has the name of kv's servers. It replaces the runtime's own check, which
 * splits the names as text.
 */
export function checkServerName(certificate: PeerCertificate): Error | undefined {
  if (identityOf(certificate).isMember) return undefined;
  const error = new Error(`${SERVER_NAME} is not among the altnames of the server's certificate`);
  return Object.assign(error, { code: "ERR_TLS_CERT_ALTNAME_INVALID" });
}

/**
 * Returns the hash of a token, which is all that the ring stores of it. Tokens are 256 random bits, so they need no
 * salt.
 */
export function hashOfToken(token: string): string {
  return createHash("sha256").update(token).digest("hex");
}

/** The PEM files of a certificate directory. A Kubernetes TLS secret has the same names. */
export const CERTIFICATE_FILES = { ca: "ca.crt", cert: "tls.crt", key: "tls.key" } as const;

/**
 * The contents of the certificate files, in strict PEM. `cert` and `key` are empty for a client that authenticates with
 * a token.
 */
export type Pems = Readonly<Record<keyof typeof CERTIFICATE_FILES, string>>;

/** What the calling side of a transport needs of {@link Certificates}. */
export type ClientCertificates = Pick<Certificates, "pems" | "onChange" | "close"> & TlsUse;

/** What a listening socket needs of {@link Certificates}. */
export type ServerCertificates = Pick<Certificates, "pems" | "onChange" | "checkServer"> & TlsUse;

/** The content of a certificate directory. */
interface Files {
  readonly pems: Pems;
  readonly trusted: readonly Certificate[];
  /** The process's own certificate, then any intermediate CAs. Empty if it has none. */
  readonly own: readonly Certificate[];
}

interface VerifiedFiles extends Files {
  /**
   * The chain from the process's certificate to a trusted CA, if there is one. A client needs none: its servers may
   * trust more CAs than it does.
   */
  readonly chain: readonly Certificate[] | undefined;
  /** The first certificate to expire of those that the process depends on. */
  readonly limiting: Certificate;
}

/** How often a process looks for new files. */
export const RELOAD_PERIOD_MS = 5000;
/** A server starts with a certificate that becomes valid within this time: the CA's clock may be ahead. */
const CLOCK_SKEW_MS = 60_000;

/**
 * Reads a certificate directory, and polls it for new files. Operators replace the files one by one and in any order, so
 * the previous set stays in use until the new one passes every check.
 */
export class Certificates {
  #current: VerifiedFiles;
  #isServer = false;
  #isSubjectPinned = false;
  /** Why the files on disk are not in use. */
  readonly #rejection: Trouble;
  readonly #expiry: ExpiryWatch;
  readonly #changed = new Listeners<[]>();
  readonly #stop: Cancel;

  /**
   * Reads and verifies the directory, and starts to poll it. Throws KvError `invalid` if its files cannot work.
   *
   * @param transition with it, the listeners and transports that use these certificates also work without TLS
   */
  constructor(
    private readonly directory: string,
    private readonly world: Pick<World, "clock" | "log">,
    readonly transition?: TlsTransition,
  ) {
    this.#rejection = new Trouble(world, "certificate-files");
    this.#expiry = new ExpiryWatch(world);
    this.#current = this.#verify(this.#read());
    this.#checkExpiry();
    this.#stop = world.clock.every(RELOAD_PERIOD_MS, () => this.reload());
  }

  /** The files for new connections. */
  get pems(): Pems {
    return this.#current.pems;
  }

  /** The wall-clock time at which the first certificate of the chain expires. */
  get expiresAtMs(): number {
    return this.#current.limiting.notAfterMs;
  }

  /** The subject of the own certificate on one line, such as "CN=node.kv". Empty if there is none. */
  get subject(): string {
    return subjectOf(this.#current);
  }

  /**
   * Requires that the present files, and all later ones, work for a server.
   *
   * @throws KvError `invalid`
   */
  checkServer(): void {
    this.#verifyServer(this.#current, CLOCK_SKEW_MS);
    this.#isServer = true;
  }

  /**
   * Requires a subject, and the same one in all later files. ZooKeeper identifies a client by its subject alone.
   *
   * @throws KvError `invalid`
   */
  pinSubject(): void {
    if (this.subject === "") {
      const why = "ZooKeeper identifies clients by subject, so any user without one could change the cluster";
      const way = `Give all servers one subject that no user has, such as CN=${SERVER_NAME}`;
      throw invalid(`${this.#path("cert")} has an empty subject. ${why}. ${way}`);
    }
    this.#isSubjectPinned = true;
  }

  /** Whether the process's certificate has the name of kv's servers, which gives it all rights. */
  get namesServer(): boolean {
    return this.#current.own[0]?.dnsNames.includes(SERVER_NAME) ?? false;
  }

  onChange(listener: () => void): Cancel {
    return this.#changed.add(listener);
  }

  /**
   * Returns a view with only the trusted CAs, for a client that must be known by its token alone. It has no transition,
   * since a token must not travel without TLS. Closing the view leaves this object open.
   */
  withoutIdentity(): ClientCertificates {
    return this.#view(() => ({ ca: this.pems.ca, cert: "", key: "" }), undefined);
  }

  /** Returns a view with the identity and the transition. Closing the view leaves this object open. */
  shared(): ClientCertificates {
    return this.#view(() => this.pems, this.transition);
  }

  #view(pems: () => Pems, transition: TlsTransition | undefined): ClientCertificates {
    const cancels: Cancel[] = [];
    return {
      get pems() {
        return pems();
      },
      transition,
      onChange: (listener) => cancels[cancels.push(this.onChange(listener)) - 1]!,
      close: () => cancels.forEach((cancel) => cancel()),
    };
  }

  close(): void {
    this.#stop();
    this.#rejection.clear();
    this.#expiry.stop();
  }

  /** Switches to the files on disk if they have changed and can work. Otherwise it reports why not. */
  reload(): void {
    try {
      const found = this.#read();
      const { ca, cert, key } = this.pems;
      if (found.pems.ca !== ca || found.pems.cert !== cert || found.pems.key !== key) this.#replace(found);
      this.#rejection.resolve();
    } catch (error) {
      this.#rejection.report(error);
    }
    this.#checkExpiry();
  }

  #replace(found: Files): void {
    const next = this.#verify(found);
    if (this.#isServer) this.#verifyServer(next, 0);
    // A client whose chain has just broken is in the middle of a CA rotation.
    if (this.#current.chain !== undefined && next.own.length > 0) this.#chainOf(next);
    if (this.#isSubjectPinned && subjectOf(next) !== this.subject) {
      const what = `${this.#path("cert")} has the subject "${subjectOf(next)}"`;
      throw invalid(`${what}, but ZooKeeper grants access only to "${this.subject}". Keep the subject`);
    }
    this.#current = next;
    this.world.log("info", "new certificates are used", { directory: this.directory });
    this.#changed.emit();
  }

  #checkExpiry(): void {
    const { limiting } = this.#current;
    this.#expiry.check(limiting, this.#pathOf(limiting, this.#current));
  }

  #read(): Files {
    try {
      const trusted = readCertificates(this.#path("ca"));
      const isAnonymous = !existsSync(this.#path("cert")) && !existsSync(this.#path("key"));
      const own = isAnonymous ? [] : readCertificates(this.#path("cert"));
      const key = isAnonymous ? "" : readPrivateKey(this.#path("key"));
      return { pems: { ca: certificatesToPem(trusted), cert: certificatesToPem(own), key }, trusted, own };
    } catch (error) {
      if (!isMissingFile(error)) throw error;
      const way = "The tls setting names a directory with the files that kv cert makes";
      throw new KvError("invalid", `${messageOf(error)}. ${way}`, {}, { cause: error });
    }
  }

  /** Runs the checks that apply to clients and servers alike: that the key matches, the usages, and the expiry. */
  #verify(files: Files): VerifiedFiles {
    const { pems, trusted, own: [leaf, ...intermediates] } = files;
    if (leaf !== undefined) {
      const certificate = this.#decoded("cert", () => new X509Certificate(leaf.der));
      if (!this.#decoded("key", () => certificate.checkPrivateKey(createPrivateKey(pems.key)))) {
        const { cert, key } = CERTIFICATE_FILES;
        throw invalid(`${key} in ${this.directory} does not match the first certificate in ${cert}`);
      }
      if (!allows(leaf, "clientAuth")) throw this.#lacksUsage("clientAuth");
      if (!maySignHandshakes(leaf, "clientAuth")) {
        throw invalid(`${this.#path("cert")} lacks the key usage digitalSignature`);
      }
    }
    const chain = leaf && chainOf(leaf, intermediates, trusted);
    const lastCa = trusted.reduce((last, each) => each.notAfterMs > last.notAfterMs ? each : last);
    const limiting = firstToExpire(chain ?? (leaf === undefined ? [lastCa] : [leaf, lastCa]));
    if (limiting.notAfterMs <= this.world.clock.wallMs()) {
      const what = limiting === leaf ? "the certificate" : "the CA certificate";
      throw invalid(`${what} in ${this.#pathOf(limiting, files)} expired on ${dateOf(limiting.notAfterMs)}`);
    }
    return { ...files, chain, limiting };
  }

  /**
   * Checks that the files work for a server. Servers connect to each other, so each must pass as both ends of a
   * connection.
   */
  #verifyServer(files: VerifiedFiles, skewMs: number): void {
    const [leaf] = files.own;
    if (!leaf?.dnsNames.includes(SERVER_NAME)) {
      const why = leaf === undefined ? "it is missing" : `it lacks the DNS name ${SERVER_NAME}`;
      throw invalid(`${this.#path("cert")} is not a server certificate (${why}): make one with kv cert node`);
    }
    if (!allows(leaf, "serverAuth")) throw this.#lacksUsage("serverAuth");
    const chain = this.#chainOf(files);
    const narrow = chain.find((each) => !allows(each, "serverAuth") || !allows(each, "clientAuth"));
    if (narrow !== undefined) {
      throw invalid(
        `a CA in ${this.#pathOf(narrow, files)} lacks the extended key usage serverAuth or clientAuth`,
      );
    }
    const unsupported = unfitIssuerIn(chain) ?? unsupportedIn(chain, files.trusted);
    if (unsupported !== undefined) {
      throw invalid(
        `a certificate in ${this.#pathOf(unsupported.certificate, files)} ${unsupported.problem}`,
      );
    }
    const early = chain.find(({ notBeforeMs }) => notBeforeMs > this.world.clock.wallMs() + skewMs);
    if (early === undefined) return;
    const what = `a certificate in ${this.#pathOf(early, files)} is not valid before ${
      dateOf(early.notBeforeMs)
    }`;
    throw invalid(`${what}: wait, or check this machine's clock`);
  }

  #chainOf({ chain }: VerifiedFiles): readonly Certificate[] {
    if (chain !== undefined) return chain;
    const { ca, cert } = CERTIFICATE_FILES;
    const way = `Add its CA to ${ca}, and any intermediate CAs to the end of ${cert}`;
    throw invalid(`${this.#path("cert")} is not signed by a CA in ${ca}. ${way}`);
  }

  #lacksUsage(usage: Usage): KvError {
    const need = "A server needs serverAuth and clientAuth, a user needs clientAuth";
    return invalid(`${this.#path("cert")} lacks the extended key usage ${usage}. ${need}`);
  }

  #decoded<T>(file: keyof Pems, decode: () => T): T {
    try {
      return decode();
    } catch (error) {
      throw invalid(`${this.#path(file)} is corrupt, or its type is not supported: ${messageOf(error)}`);
    }
  }

  #path(file: keyof Pems): string {
    return `${this.directory}/${CERTIFICATE_FILES[file]}`;
  }

  #pathOf(certificate: Certificate, { own }: Files): string {
    return this.#path(own.includes(certificate) ? "cert" : "ca");
  }
}

function subjectOf({ own: [leaf] }: Files): string {
  // Node has no subject at all where Deno has an empty one.
  return (leaf && new X509Certificate(leaf.der).subject)?.replaceAll("\n", ", ") ?? "";
}

function dateOf(wallMs: number): string {
  return new Date(wallMs).toISOString();
}

function invalid(message: string): KvError {
  return new KvError("invalid", message);
}

/** Opens the directory that the `tls` setting names. Undefined if TLS is off. */
export function certificatesIn(
  tls: string | undefined,
  world: Pick<World, "clock" | "log">,
  transition?: TlsTransition,
): Certificates | undefined {
  return tls === undefined || tls === "off" ? undefined : new Certificates(tls, world, transition);
}
