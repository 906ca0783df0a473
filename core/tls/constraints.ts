/** What the certificates of a chain allow: to sign others, to serve in TLS, and which names (RFC 5280, 4.2.1). */

import { Buffer } from "node:buffer";
import { type Certificate, hasSubjectWithin, KeyUsage, type Usage } from "./x509.ts";

/** The key usages that allow each role in TLS. As in OpenSSL, a key needs at least one of them. */
const KEY_USAGES: Readonly<Record<Usage, number>> = {
  serverAuth: KeyUsage.digitalSignature | KeyUsage.keyAgreement | KeyUsage.keyEncipherment,
  clientAuth: KeyUsage.digitalSignature | KeyUsage.keyAgreement,
};

/** The first certificate of the chain that has signed the one before it without the right to, and what it lacks. */
export function unfitIssuerIn(
  chain: readonly Certificate[],
): { certificate: Certificate; problem: string } | undefined {
  for (const certificate of chain.slice(1)) {
    const problem = issuerProblem(certificate, certificate === chain.at(-1));
    if (problem !== undefined) return { certificate, problem };
  }
  return undefined;
}

function issuerProblem(ca: Certificate, isTop: boolean): string | undefined {
  if (!mayUseKey(ca, KeyUsage.keyCertSign)) {
    return "may not sign certificates: issue it with keyUsage=keyCertSign";
  }
  // OpenSSL takes two older kinds of root.
  const isOldRoot = !ca.hasBasicConstraints &&
    (ca.isVersion3 ? ca.keyUsage !== undefined : ca.issuer.equals(ca.subject));
  return ca.isCa || (isTop && isOldRoot)
    ? undefined
    : "is not marked as a CA: issue it with basicConstraints=CA:TRUE";
}

/** Whether the key of a peer's own certificate may take part in a handshake. */
export function maySignHandshakes(leaf: Certificate, usage: Usage): boolean {
  return mayUseKey(leaf, KEY_USAGES[usage]);
}

function mayUseKey({ keyUsage }: Certificate, anyOf: number): boolean {
  return keyUsage === undefined || (keyUsage & anyOf) !== 0;
}

/** Whether the certificates below each CA keep to its path length and its name constraints. */
export function keepsToConstraints(chain: readonly Certificate[], usage: Usage): boolean {
  const leaf = chain[0]!;
  const hosts = hostNamesOf(leaf, usage);
  return chain.every(({ pathLength, permitted, excluded }, at) => {
    if (at === 0) return true;
    // A certificate that links a CA's new key to its old one does not count (4.2.1.9).
    const between = chain.slice(1, at).filter(({ issuer, subject }) => !issuer.equals(subject));
    return between.length <= pathLength &&
      [leaf, ...between].every((each) =>
        isAllowed(each, permitted.subjects, excluded.subjects, hasSubjectWithin)
      ) &&
      hosts.every((name) => isAllowed(name, permitted.domains, excluded.domains, isInDomain)) &&
      leaf.ipAddresses.every((address) =>
        isAllowed(address, permitted.networks, excluded.networks, isInNetwork)
      );
  });
}

/**
 * Returns the host names to which name constraints apply: the DNS names, or else the common names. A common name
 * without a dot may be a mere title, and counts only if a server has no other name.
 */
function hostNamesOf({ dnsNames, ipAddresses, commonNames }: Certificate, usage: Usage): string[] {
  const isOnlyName = usage === "serverAuth" && ipAddresses.length === 0;
  const names = dnsNames.length > 0
    ? dnsNames
    : commonNames.map(asHostName).filter((name) =>
      /^[\w.*-]+$/.test(name) && (isOnlyName || name.includes("."))
    );
  // A final dot makes no difference when the host is compared.
  return names.map((name) => name.replace(/\.$/, ""));
}

function isAllowed<Name, Range>(
  name: Name,
  permitted: readonly Range[],
  excluded: readonly Range[],
  isIn: (name: Name, range: Range) => boolean,
): boolean {
  if (excluded.some((range) => isIn(name, range))) return false;
  return permitted.length === 0 || permitted.some((range) => isIn(name, range));
}

function isInDomain(name: string, domain: string): boolean {
  if (domain === "" || name === domain) return true;
  return name.endsWith(domain.startsWith(".") ? domain : `.${domain}`);
}

/** Whether the IP address lies in the network, which is given as an address followed by its mask. */
function isInNetwork(address: string, network: Buffer): boolean {
  const bytes = address.includes(":")
    ? Buffer.from(address.replaceAll(":", ""), "hex")
    : Buffer.from(address.split(".").map(Number));
  const mask = network.subarray(bytes.length);
  return mask.length === bytes.length && bytes.every((byte, i) => ((byte ^ network[i]!) & mask[i]!) === 0);
}

/** Drops zero bytes, so that an ASCII name reads the same in every type of string, and lowers its case. */
function asHostName(commonName: string): string {
  return commonName.replaceAll("\0", "").toLowerCase();
}
