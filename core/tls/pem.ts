/**
 * Reads PEM files (RFC 7468) as editors and tools save them, and rewrites them in the strict form that every TLS
 * library accepts. No error quotes a file: it may hold a private key.
 */

import { Buffer } from "node:buffer";
import { KvError, messageOf } from "../platform/errors.ts";
import { readSmallFile } from "../platform/file_input.ts";
import { type Certificate, parseCertificate } from "./x509.ts";

interface Block {
  readonly label: string;
  readonly base64: string;
  /** The file and line where the block begins. */
  readonly place: string;
  /** Whether the block has the header that OpenSSL's older key formats use for a passphrase. */
  readonly isEncrypted: boolean;
}

/**
 * The certificates of a file, in order: at least one. Other blocks and text are ignored.
 *
 * @throws KvError `invalid` or `too-large`
 */
export function readCertificates(path: string): Certificate[] {
  const blocks = blocksOf(path, "x509", "certificate", /^(X509 |TRUSTED )?CERTIFICATE$/);
  return blocks.map(({ base64, place }) => {
    try {
      return parseCertificate(Buffer.from(base64, "base64"));
    } catch (error) {
      throw new KvError("invalid", `${place}: the certificate is corrupt: ${messageOf(error)}`);
    }
  });
}

/**
 * The first private key of a file, in strict PEM.
 *
 * @throws KvError `invalid` or `too-large`
 */
export function readPrivateKey(path: string): string {
  const { label, base64, isEncrypted } = blocksOf(path, "pkey", "private key", /PRIVATE KEY$/)[0]!;
  if (isEncrypted || label.startsWith("ENCRYPTED")) {
    const way = `Remove it with: openssl pkey -in ${path} -out NEW`;
    throw new KvError("invalid", `${path} is encrypted with a passphrase, which kv does not support. ${way}`);
  }
  return toPem(label, Buffer.from(base64, "base64"));
}

/** Encodes certificates as strict PEM. */
export function certificatesToPem(certificates: readonly Pick<Certificate, "der">[]): string {
  return certificates.map(({ der }) => toPem("CERTIFICATE", der)).join("");
}

function toPem(label: string, der: Buffer): string {
  return `-----BEGIN ${label}-----\n${
    der.toString("base64").replace(/.{1,64}/g, "$&\n")
  }-----END ${label}-----\n`;
}

/** The blocks with a wanted label: at least one. `tool` is the OpenSSL command that converts such a file. */
function blocksOf(path: string, tool: string, what: string, wanted: RegExp): Block[] {
  const { blocks, isBinary } = scan(path);
  const found = blocks.filter(({ label }) => wanted.test(label));
  if (found.length > 0) return found;
  const problem = blocks.length > 0
    ? `has no ${what}, only a block of type ${blocks[0]!.label}`
    : isBinary
    ? `is binary (DER or PKCS#12), not PEM. Convert DER with: openssl ${tool} -inform der -in ${path} -out NEW`
    : `has no ${what} in PEM: there is no "-----BEGIN" line`;
  throw new KvError("invalid", `${path} ${problem}`);
}

/**
 * Matches the BEGIN or END marker of a PEM block, also in the middle of a line: `cat` joins two blocks there if the
 * first has no final line end.
 */
const BOUNDARY = /(-----(?:BEGIN|END) [A-Z0-9 ]{1,40}-----)/;

function scan(path: string): { blocks: Block[]; isBinary: boolean } {
  const blocks: Block[] = [];
  let open: { -readonly [Field in keyof Block]: Block[Field] } | undefined;
  // PEM is ASCII, whatever an editor has saved it as: zero bytes are padding, and comments may have any bytes.
  const text = new TextDecoder().decode(readSmallFile(path)).replaceAll("\0", "");
  for (const [i, line] of text.split(/\r\n?|\n/).entries()) {
    const place = `${path}, line ${i + 1}`;
    for (const part of line.split(BOUNDARY)) {
      if (open === undefined) {
        if (!part.startsWith("-----BEGIN ") || !BOUNDARY.test(part)) continue;
        open = {
          label: part.slice("-----BEGIN ".length, -5),
          base64: "",
          place,
          isEncrypted: false,
        };
      } else if (part === `-----END ${open.label}-----`) {
        blocks.push(open);
        open = undefined;
      } else if (/^\s*(Proc-Type|DEK-Info):/.test(part)) {
        open.isEncrypted = true;
      } else if (/^[\sA-Za-z0-9+/=]*$/.test(part)) {
        open.base64 += part.replaceAll(/\s/g, "");
      } else {
        throw new KvError("invalid", `${place}: the PEM block is corrupt: this line is not base64`);
      }
    }
  }
  if (open !== undefined) {
    throw new KvError("invalid", `${open.place}: the PEM block is truncated: it has no END line`);
  }
  return { blocks, isBinary: text.includes("\ufffd") };
}
