/**
 * Reads the fields of an X.509 certificate (RFC 5280) that kv needs, from its DER encoding.
 *
 * The runtimes offer the subject alternative names only as one string joined by ", ". A name may contain that
 * separator, and not every runtime quotes it, so the string cannot be split safely.
 */

import { Buffer } from "node:buffer";

export interface Certificate {
  /** The whole certificate, without any bytes that followed it. */
  readonly der: Buffer;
  readonly isVersion3: boolean;
  /** Whether the bytes around `signedPart` are the only ones that DER allows. No signature protects them. */
  readonly hasStrictEnvelope: boolean;
  readonly signedPart: Buffer;
  readonly signature: Buffer;
  /**
   * The distinguished names of issuer and subject, as encoded. A certificate's issuer has the same bytes as the subject
   * of its CA.
   */
  readonly issuer: Buffer;
  readonly subject: Buffer;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** The OID of the signature algorithm, in hex. */
  readonly signatureAlgorithm: string;
  /** The DNS names among the subject alternative names, in lower case. Malformed names are left out. */
  readonly dnsNames: readonly string[];
  readonly ipAddresses: readonly string[];
  /** The URIs among the subject alternative names, as binary strings. */
  readonly uris: readonly string[];
  /** The common names in the subject, as binary strings of their encoded bytes. */
  readonly commonNames: readonly string[];
  readonly hasBasicConstraints: boolean;
  readonly isCa: boolean;
  /** The most CAs that may stand below this one in a chain, if it is a CA. */
  readonly pathLength: number;
  /** The name constraints of a CA. An empty list permits all names of its kind. */
  readonly permitted: NameRanges;
  readonly excluded: NameRanges;
  /**
   * The allowed uses of the key, as bits of {@link KeyUsage}, or undefined if the certificate does not restrict them.
   */
  readonly keyUsage: number | undefined;
  /** The OIDs of the extended key usages, in hex. Undefined: the certificate does not restrict its usage. */
  readonly usages: readonly string[] | undefined;
  /** The OIDs of the extensions that a verifier must understand, in hex. */
  readonly criticalExtensions: readonly string[];
  readonly subjectKeyId: Buffer | undefined;
  readonly authorityKeyId: Buffer | undefined;
}

interface NameRanges {
  /** The ranges of subjects, each as the encoded beginning of a distinguished name. */
  readonly subjects: readonly Buffer[];
  readonly domains: readonly string[];
  /** The IP networks, each as an address followed by its mask. */
  readonly networks: readonly Buffer[];
}

/** What a peer uses its certificate for. */
export type Usage = "serverAuth" | "clientAuth";

/** The bits in the first byte of the extension keyUsage. */
export const KeyUsage = {
  digitalSignature: 0x80,
  keyEncipherment: 0x20,
  keyAgreement: 0x08,
  keyCertSign: 0x04,
} as const;

/** Object identifiers, as the hex of their encoding. */
export const OID = {
  commonName: "550403",
  subjectKeyId: "551d0e",
  keyUsage: "551d0f",
  subjectAltName: "551d11",
  basicConstraints: "551d13",
  nameConstraints: "551d1e",
  crlDistributionPoints: "551d1f",
  authorityKeyId: "551d23",
  extendedKeyUsage: "551d25",
  serverAuth: "2b06010505070301",
  clientAuth: "2b06010505070302",
  rsaPss: "2a864886f70d01010a",
} as const;

/** DER tags. The last nine are context-specific, and named for their use in a certificate. */
export const Tag = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  oid: 0x06,
  utf8String: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
  keyId: 0x80,
  dnsName: 0x82,
  uri: 0x86,
  ipAddress: 0x87,
  version: 0xa0,
  permitted: 0xa0,
  excluded: 0xa1,
  extensions: 0xa3,
  directoryName: 0xa4,
} as const;

/** The bytes are not a well-formed certificate. */
export class MalformedCertificate extends Error {
  override name = "MalformedCertificate";
}

/**
 * Parses a certificate. It does not check the signature.
 *
 * @throws MalformedCertificate
 */
export function parseCertificate(bytes: Uint8Array): Certificate {
  const whole = elementAt(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), 0);
  const [body, algorithm, signature] = children(whole);
  const fields = children(body);
  const version = fields[0]?.tag === Tag.version ? fields.shift() : undefined;
  const [, signedAlgorithm, issuer, validity, subject, , ...optional] = fields;
  const [notBefore, notAfter] = children(validity);
  const extensions = extensionsIn(optional.find(({ tag }) => tag === Tag.extensions));
  const extension = (oid: string) => {
    const value = extensions.get(oid)?.value;
    return value && elementAt(value, 0);
  };
  const list = (oid: string) => extensions.has(oid) ? children(extension(oid)) : undefined;
  const [constraint, pathLength] = list(OID.basicConstraints) ?? [];
  const subtrees = (wanted: number) => list(OID.nameConstraints)?.find(({ tag }) => tag === wanted);
  const altNames = list(OID.subjectAltName) ?? [];
  return {
    der: whole.encoded,
    isVersion3: version?.content.toString("hex") === "020102",
    hasStrictEnvelope: isStrictEnvelope(whole, expect(signedAlgorithm, Tag.sequence)),
    signedPart: expect(body, Tag.sequence).encoded,
    signature: contentOf(signature, Tag.bitString).subarray(1),
    issuer: expect(issuer, Tag.sequence).encoded,
    subject: expect(subject, Tag.sequence).encoded,
    notBeforeMs: timeOf(notBefore),
    notAfterMs: timeOf(notAfter),
    signatureAlgorithm: oidOf(children(algorithm)[0]),
    dnsNames: altNames.flatMap(dnsNameOf),
    ipAddresses: altNames.flatMap(ipAddressOf),
    uris: altNames.filter(({ tag }) => tag === Tag.uri).map(({ content }) => content.toString("latin1")),
    commonNames: commonNamesIn(subject),
    hasBasicConstraints: extensions.has(OID.basicConstraints),
    isCa: isTrue(constraint),
    pathLength: pathLength === undefined ? Infinity : parseInt(`0${pathLength.content.toString("hex")}`, 16),
    permitted: rangesIn(subtrees(Tag.permitted)),
    excluded: rangesIn(subtrees(Tag.excluded)),
    keyUsage: extensions.has(OID.keyUsage)
      ? contentOf(extension(OID.keyUsage), Tag.bitString)[1] ?? 0
      : undefined,
    usages: list(OID.extendedKeyUsage)?.map(oidOf),
    criticalExtensions: [...extensions].flatMap(([oid, { isCritical }]) => isCritical ? [oid] : []),
    subjectKeyId: extension(OID.subjectKeyId)?.content,
    authorityKeyId: list(OID.authorityKeyId)?.find(({ tag }) => tag === Tag.keyId)?.content,
  };
}

/** Whether a certificate's extended key usages, if it has any, include this one. */
export function allows({ usages }: Certificate, usage: Usage): boolean {
  return usages?.includes(OID[usage]) ?? true;
}

/** Whether the certificate's subject begins with this entry of a name constraint. */
export function hasSubjectWithin({ subject }: Certificate, beginning: Buffer): boolean {
  return elementAt(subject, 0).content.subarray(0, beginning.length).equals(beginning);
}

/**
 * Whether the certificate's outer structure is strict DER: just the signed part, the same algorithm as that names, and
 * a signature of whole bytes.
 */
function isStrictEnvelope(whole: Element, signedAlgorithm: Element): boolean {
  const [, algorithm, signature, ...further] = children(whole);
  return further.length === 0 && algorithm?.encoded.equals(signedAlgorithm.encoded) === true &&
    signature?.content[0] === 0 && hasShortestLength(whole) && hasShortestLength(signature);
}

function hasShortestLength({ encoded, content: { length } }: Element): boolean {
  const lengthBytes = length < 0x80 ? 0 : length < 0x100 ? 1 : 2;
  return encoded.length === 2 + lengthBytes + length;
}

function rangesIn(subtrees: Element | undefined): NameRanges {
  const bases = subtrees === undefined
    ? []
    : children({ ...subtrees, tag: Tag.sequence }).flatMap((subtree) => children(subtree).slice(0, 1));
  const contents = (wanted: number) =>
    bases.filter(({ tag }) => tag === wanted).map(({ content }) => content);
  return {
    subjects: contents(Tag.directoryName).map((name) => contentOf(elementAt(name, 0), Tag.sequence)),
    domains: contents(Tag.dnsName).map((name) => name.toString("latin1").toLowerCase()),
    networks: contents(Tag.ipAddress),
  };
}

interface Extension {
  readonly isCritical: boolean;
  readonly value: Buffer;
}

/** The extensions by OID. */
function extensionsIn(field: Element | undefined): Map<string, Extension> {
  const extensions = new Map<string, Extension>();
  for (const extension of field === undefined ? [] : children(elementAt(field.content, 0))) {
    const parts = children(extension);
    const oid = oidOf(parts[0]);
    // With two lists of names, kv and the TLS library could each believe a different one.
    if (extensions.has(oid)) throw new MalformedCertificate("an extension occurs twice");
    extensions.set(oid, { isCritical: isTrue(parts[1]), value: contentOf(parts.at(-1), Tag.octetString) });
  }
  return extensions;
}

function commonNamesIn(subject: Element | undefined): string[] {
  return children(subject)
    .flatMap((attributes) => children({ ...attributes, tag: Tag.sequence }).map(children))
    .filter(([type]) => oidOf(type) === OID.commonName)
    .map(([, value]) => value?.content.toString("latin1") ?? "");
}

function dnsNameOf({ tag, content }: Element): string[] {
  const name = tag === Tag.dnsName ? content.toString("latin1") : "";
  return /^[\w.*-]+$/.test(name) ? [name.toLowerCase()] : [];
}

function ipAddressOf({ tag, content }: Element): string[] {
  if (tag !== Tag.ipAddress) return [];
  if (content.length === 4) return [content.join(".")];
  return content.length === 16 ? [content.toString("hex").match(/..../g)!.join(":")] : [];
}

/** Whether the element is the boolean true. DER omits a boolean that has its default value, false. */
function isTrue(element: Element | undefined): boolean {
  return element?.tag === Tag.boolean && element.content.some((byte) => byte !== 0);
}

function oidOf(element: Element | undefined): string {
  return contentOf(element, Tag.oid).toString("hex");
}

function timeOf(element: Element | undefined): number {
  const isShort = element?.tag === Tag.utcTime;
  const text = contentOf(element, isShort ? Tag.utcTime : Tag.generalizedTime).toString("latin1");
  const century = !isShort ? "" : text < "50" ? "20" : "19";
  const parts = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(century + text)?.slice(1);
  const ms = parts ? Date.parse(`${parts.slice(0, 3).join("-")}T${parts.slice(3).join(":")}Z`) : NaN;
  if (Number.isNaN(ms)) throw new MalformedCertificate("a date is invalid");
  return ms;
}

/** A DER element (X.690): a tag, a length and the content. */
interface Element {
  readonly tag: number;
  readonly content: Buffer;
  /** The whole element as it is encoded: its tag, length and content. */
  readonly encoded: Buffer;
}

function elementAt(bytes: Buffer, offset: number): Element {
  const tag = bytes[offset];
  const first = bytes[offset + 1];
  if (tag === undefined || first === undefined) throw new MalformedCertificate("it is truncated");
  // Certificates have no tags of several bytes, no indefinite lengths, and no elements of 16 MiB.
  if ((tag & 0x1f) === 0x1f || first === 0x80 || first > 0x83) {
    throw new MalformedCertificate("it is not DER");
  }
  const lengthBytes = first < 0x80 ? 0 : first & 0x7f;
  const start = offset + 2 + lengthBytes;
  if (start > bytes.length) throw new MalformedCertificate("it is truncated");
  const end = start + (lengthBytes === 0 ? first : bytes.readUIntBE(offset + 2, lengthBytes));
  if (end > bytes.length) throw new MalformedCertificate("it is truncated");
  return { tag, content: bytes.subarray(start, end), encoded: bytes.subarray(offset, end) };
}

function children(sequence: Element | undefined): Element[] {
  const content = contentOf(sequence, Tag.sequence);
  const found: Element[] = [];
  for (let offset = 0; offset < content.length; offset += found.at(-1)!.encoded.length) {
    found.push(elementAt(content, offset));
  }
  return found;
}

function contentOf(element: Element | undefined, tag: number): Buffer {
  return expect(element, tag).content;
}

function expect(element: Element | undefined, tag: number): Element {
  if (element?.tag !== tag) throw new MalformedCertificate("a field is missing or has the wrong type");
  return element;
}
