/**
 * Finds the chain from a certificate to a CA. This predicts what peers will accept, so that a process can refuse its own
 * files early. It authenticates nobody: the TLS library verifies peers.
 */

import { X509Certificate } from "node:crypto";
import { type Certificate, OID } from "./x509.ts";

/** TLS libraries have similar limits. They also bound the search in a file of CAs that sign each other. */
const LENGTH_MAX = 10;
const STEPS_MAX = 200;

/**
 * The chain from `leaf` through `intermediates` to one of the `trusted` CAs, leaf first; undefined if there is none. Of
 * several chains it returns the one that expires last: a CA file may hold the old and the renewed certificate of a CA.
 */
export function chainOf(
  leaf: Certificate,
  intermediates: readonly Certificate[],
  trusted: readonly Certificate[],
): Certificate[] | undefined {
  const candidates = [...trusted, ...intermediates.filter(({ isCa }) => isCa)];
  let best: Certificate[] | undefined;
  let steps = 0;
  const extend = (chain: Certificate[]): void => {
    const last = chain.at(-1)!;
    const isTrusted = trusted.some(({ der }) => der.equals(last.der));
    const issuers = chain.length >= LENGTH_MAX || ++steps > STEPS_MAX || isTrusted && isRoot(last)
      ? []
      : (isTrusted ? trusted : candidates).filter((each) => !chain.includes(each) && isIssuedBy(last, each));
    // OpenSSL goes on to the root if the CA file has it, so the root's expiry counts too.
    for (const issuer of issuers) extend([...chain, issuer]);
    if (!isTrusted || issuers.length > 0) return;
    if (best === undefined || firstToExpire(chain).notAfterMs > firstToExpire(best).notAfterMs) best = chain;
  };
  extend([leaf]);
  return best;
}

/** The certificate that limits the life of a chain, which must not be empty. */
export function firstToExpire(chain: readonly Certificate[]): Certificate {
  return chain.reduce((first, each) => each.notAfterMs < first.notAfterMs ? each : first);
}

/** MD5 and SHA-1 with RSA, and SHA-1 with ECDSA. */
const WEAK_SIGNATURES = ["2a864886f70d010104", "2a864886f70d010105", "2a8648ce3d0401"];
const CURVES = ["prime256v1", "secp384r1", "secp521r1"];
const RSA_BITS_MIN = 2048;
const UNDERSTOOD_EXTENSIONS: readonly string[] = [
  OID.keyUsage,
  OID.subjectAltName,
  OID.basicConstraints,
  OID.nameConstraints,
  OID.crlDistributionPoints,
  OID.extendedKeyUsage,
];

/**
 * Why the TLS library of kv's servers (rustls) rejects a chain that OpenSSL may accept; undefined if it does not. Of the
 * first trusted certificate it uses only the key, and it ignores those above.
 */
export function unsupportedIn(
  chain: readonly Certificate[],
  trusted: readonly Certificate[],
): { certificate: Certificate; problem: string } | undefined {
  for (const certificate of chain) {
    const isTrusted = trusted.some(({ der }) => der.equals(certificate.der));
    const problem = keyProblem(certificate) ??
      (isTrusted ? undefined : contentProblem(certificate, certificate === chain[0]));
    if (problem !== undefined) return { certificate, problem };
    if (isTrusted) break;
  }
  return undefined;
}

function keyProblem({ der }: Certificate): string | undefined {
  try {
    const { asymmetricKeyType: type, asymmetricKeyDetails: details } = new X509Certificate(der).publicKey;
    if (type === "ed25519" || type === "ec" && CURVES.includes(details?.namedCurve ?? "")) return undefined;
    if (type === "rsa" && (details?.modulusLength ?? 0) >= RSA_BITS_MIN) return undefined;
  } catch {
    // The runtime does not know the type of key.
  }
  return `has an unsupported key: use RSA with at least ${RSA_BITS_MIN} bits, P-256, P-384, P-521 or Ed25519`;
}

function contentProblem(certificate: Certificate, isLeaf: boolean): string | undefined {
  if (isLeaf && certificate.isCa) return "is marked as a CA: issue it with basicConstraints=CA:FALSE";
  if (WEAK_SIGNATURES.includes(certificate.signatureAlgorithm)) {
    return "is signed with SHA-1 or MD5: use SHA-256";
  }
  const isUnderstood = certificate.criticalExtensions.every((oid) => UNDERSTOOD_EXTENSIONS.includes(oid));
  return isUnderstood ? undefined : "has a critical extension that kv does not support";
}

function isRoot({ issuer, subject }: Certificate): boolean {
  return issuer.equals(subject);
}

/** Names alone do not decide: two CAs may have the same one. */
function isIssuedBy(certificate: Certificate, ca: Certificate): boolean {
  if (!certificate.issuer.equals(ca.subject)) return false;
  const { authorityKeyId } = certificate, { subjectKeyId } = ca;
  return isSignedBy(certificate, ca) ??
    (authorityKeyId === undefined || subjectKeyId === undefined || authorityKeyId.equals(subjectKeyId));
}

/** Undefined if the runtime cannot tell. Deno 2.9 throws for P-521, and rejects valid RSA-PSS signatures. */
function isSignedBy(certificate: Certificate, ca: Certificate): boolean | undefined {
  try {
    if (new X509Certificate(certificate.der).verify(new X509Certificate(ca.der).publicKey)) return true;
    return certificate.signatureAlgorithm === OID.rsaPss ? undefined : false;
  } catch {
    return undefined;
  }
}
