/**
 * A client of TLS 1.3 (RFC 8446) that sends what no library would: any server name, any bytes as its certificate, and
 * any record at any time. It verifies nothing, and knows one cipher suite.
 */

import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createHmac,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  type KeyObject,
  sign,
} from "node:crypto";
import { bytesOf, type Part, sized, uint } from "./bytes.ts";
import type { RawConnection, Sender } from "./connection.ts";

export const RECORD = { changeCipherSpec: 20, alert: 21, handshake: 22, data: 23 } as const;
const MESSAGE = {
  clientHello: 1,
  certificate: 11,
  certificateRequest: 13,
  verify: 15,
  finished: 20,
  keyUpdate: 24,
};
const EXTENSION = { serverName: 0, groups: 10, signatures: 13, alpn: 16, versions: 43, keyShare: 51 };
const AES_128_GCM_SHA256 = 0x1301;
const X25519 = 0x001d;
const ECDSA_P256_SHA256 = 0x0403;
const RECORD_BYTES_MAX = 1 << 14;
const TAG_BYTES = 16;
const KEY_BYTES = 32;
const ZEROS = Buffer.alloc(32);

export interface Hello {
  readonly serverName?: string | undefined;
  readonly protocols?: readonly string[] | undefined;
}

/** What the client shows if the server asks for a certificate. */
export interface Identity {
  /** The certificates in DER, or any other bytes. */
  readonly chain: readonly Uint8Array[];
  /** A P-256 key in PEM. */
  readonly key: string;
}

export function plainRecord(type: number, ...body: Part[]): Buffer {
  return bytesOf(type, uint(2, 0x0303), sized(2, ...body));
}

/** The first record of a client that will not go on with the handshake. */
export function helloRecord(hello: Hello = {}): Buffer {
  return plainRecord(RECORD.handshake, clientHello(hello, Buffer.alloc(KEY_BYTES, 9)));
}

function clientHello({ serverName, protocols }: Hello, publicKey: Uint8Array): Buffer {
  const extension = (type: number, body: Uint8Array) => bytesOf(uint(2, type), sized(2, body));
  const extensions = [
    extension(EXTENSION.versions, sized(1, uint(2, 0x0304))),
    extension(EXTENSION.groups, sized(2, uint(2, X25519))),
    extension(EXTENSION.signatures, sized(2, uint(2, ECDSA_P256_SHA256))),
    extension(EXTENSION.keyShare, sized(2, uint(2, X25519), sized(2, publicKey))),
  ];
  if (serverName !== undefined) {
    extensions.push(extension(EXTENSION.serverName, sized(2, 0, sized(2, serverName))));
  }
  if (protocols !== undefined) {
    extensions.push(extension(EXTENSION.alpn, sized(2, ...protocols.map((name) => sized(1, name)))));
  }
  const suites = sized(2, uint(2, AES_128_GCM_SHA256));
  const body = [uint(2, 0x0303), ZEROS, sized(1), suites, sized(1, 0), sized(2, ...extensions)];
  return message(MESSAGE.clientHello, ...body);
}

function message(type: number, ...body: Part[]): Buffer {
  return bytesOf(type, sized(3, ...body));
}

function hmac(key: Uint8Array, ...data: Part[]): Buffer {
  return createHmac("sha256", key).update(bytesOf(...data)).digest();
}

function hashOf(...data: Part[]): Buffer {
  return createHash("sha256").update(bytesOf(...data)).digest();
}

/** HKDF-Expand-Label, for at most one block of output. */
function expand(secret: Uint8Array, label: string, context: Uint8Array = bytesOf(), length = 32): Buffer {
  return hmac(secret, uint(2, length), sized(1, `tls13 ${label}`), sized(1, context), 1).subarray(0, length);
}

/** The key schedule's next secret. */
function nextSecret(secret: Uint8Array, input: Uint8Array): Buffer {
  return hmac(expand(secret, "derived", hashOf()), input);
}

/** Protects the records of one direction. */
class RecordKeys {
  readonly #key: Buffer;
  readonly #iv: Buffer;
  #sequence = 0;

  constructor(readonly secret: Buffer) {
    this.#key = expand(secret, "key", bytesOf(), 16);
    this.#iv = expand(secret, "iv", bytesOf(), 12);
  }

  seal(type: number, body: Uint8Array): Buffer {
    const header = bytesOf(RECORD.data, uint(2, 0x0303), uint(2, body.length + 1 + TAG_BYTES));
    const cipher = createCipheriv("aes-128-gcm", this.#key, this.#nextNonce());
    cipher.setAAD(header);
    return bytesOf(header, cipher.update(bytesOf(body, type)), cipher.final(), cipher.getAuthTag());
  }

  open(header: Buffer, sealed: Buffer): { type: number; body: Buffer } {
    const decipher = createDecipheriv("aes-128-gcm", this.#key, this.#nextNonce());
    decipher.setAAD(header);
    decipher.setAuthTag(sealed.subarray(-TAG_BYTES));
    const plain = bytesOf(decipher.update(sealed.subarray(0, -TAG_BYTES)), decipher.final());
    return { type: plain.at(-1)!, body: plain.subarray(0, -1) };
  }

  #nextNonce(): Buffer {
    const nonce = Buffer.from(this.#iv);
    nonce.writeUInt32BE((nonce.readUInt32BE(8) ^ this.#sequence++) >>> 0, 8);
    return nonce;
  }
}

/** The client's end of a TLS connection. */
export class TlsConnection implements Sender {
  private constructor(
    private readonly tcp: RawConnection,
    /** The end of the handshake. It travels with the next record, so that the server reads both at once. */
    private unsent: Buffer,
    private ownKeys: RecordKeys,
    private readonly serverKeys: RecordKeys,
  ) {}

  /** Runs the handshake up to the client's last flight. Resolves with undefined if the server refuses it. */
  static async start(
    tcp: RawConnection,
    hello: Hello,
    identity?: Identity,
  ): Promise<TlsConnection | undefined> {
    const { publicKey, privateKey } = generateKeyPairSync("x25519");
    const ownKey = publicKey.export({ type: "spki", format: "der" });
    const ownHello = clientHello(hello, ownKey.subarray(-KEY_BYTES));
    await tcp.send(plainRecord(RECORD.handshake, ownHello));
    const serverHello = await readRecord(tcp);
    if (serverHello?.header[0] !== RECORD.handshake) return undefined;

    let transcript = bytesOf(ownHello, serverHello.body);
    const shared = diffieHellman({ privateKey, publicKey: keyShareIn(serverHello.body, ownKey) });
    const handshakeSecret = nextSecret(hmac(ZEROS, ZEROS), shared);
    const keysFor = (secret: Buffer, label: string) =>
      new RecordKeys(expand(secret, label, hashOf(transcript)));
    const ownKeys = keysFor(handshakeSecret, "c hs traffic");
    const flight = await readFlight(tcp, keysFor(handshakeSecret, "s hs traffic"));
    if (flight === undefined) return undefined;

    transcript = bytesOf(transcript, ...flight);
    const masterSecret = nextSecret(handshakeSecret, ZEROS);
    const ownDataKeys = keysFor(masterSecret, "c ap traffic");
    const serverDataKeys = keysFor(masterSecret, "s ap traffic");
    const isAsked = flight.some(([type]) => type === MESSAGE.certificateRequest);
    const proof = isAsked ? proofOf(identity, transcript) : bytesOf();
    const finished = hmac(expand(ownKeys.secret, "finished"), hashOf(transcript, proof));
    const lastFlight = sealAll(
      ownKeys,
      RECORD.handshake,
      bytesOf(proof, message(MESSAGE.finished, finished)),
    );
    return new TlsConnection(tcp, lastFlight, ownDataKeys, serverDataKeys);
  }

  send(bytes: Uint8Array): Promise<boolean> {
    return this.tcp.send(this.records(RECORD.data, bytes));
  }

  /** Returns encrypted records of any type, which the caller must send in order. */
  records(type: number, body: Uint8Array): Buffer {
    const bytes = bytesOf(this.unsent, sealAll(this.ownKeys, type, body));
    this.unsent = bytesOf();
    return bytes;
  }

  /** Returns a record that changes the client's keys, and asks the server to change its own. */
  keyUpdate(): Buffer {
    const record = this.records(RECORD.handshake, message(MESSAGE.keyUpdate, 1));
    this.ownKeys = new RecordKeys(expand(this.ownKeys.secret, "traffic upd"));
    return record;
  }

  /** Reads the next record of application data. Resolves with undefined if the server closes the connection first. */
  async read(): Promise<Buffer | undefined> {
    for (let record; (record = await readRecord(this.tcp)) !== undefined;) {
      const { type, body } = this.serverKeys.open(record.header, record.body);
      if (type === RECORD.data) return body;
    }
    return undefined;
  }
}

function sealAll(keys: RecordKeys, type: number, body: Uint8Array): Buffer {
  const records = [];
  for (let at = 0; at < body.length; at += RECORD_BYTES_MAX) {
    records.push(keys.seal(type, body.subarray(at, at + RECORD_BYTES_MAX)));
  }
  return bytesOf(...records);
}

async function readRecord(tcp: RawConnection): Promise<{ header: Buffer; body: Buffer } | undefined> {
  const header = await tcp.read(5);
  if (header === undefined || !Object.values<number>(RECORD).includes(header[0]!)) return undefined;
  const body = await tcp.read(header.readUInt16BE(3));
  return body && { header, body };
}

/** Reads the server's encrypted messages, up to its Finished. */
async function readFlight(tcp: RawConnection, keys: RecordKeys): Promise<Buffer[] | undefined> {
  const messages: Buffer[] = [];
  let rest = bytesOf();
  while (messages.at(-1)?.[0] !== MESSAGE.finished) {
    const record = await readRecord(tcp);
    if (record === undefined) return undefined;
    if (record.header[0] !== RECORD.data) continue;
    rest = bytesOf(rest, keys.open(record.header, record.body).body);
    while (rest.length >= 4 && rest.length >= 4 + rest.readUIntBE(1, 3)) {
      const length = 4 + rest.readUIntBE(1, 3);
      messages.push(rest.subarray(0, length));
      rest = rest.subarray(length);
    }
  }
  return messages;
}

/** The server's public key. `ownKey` is the client's, whose encoding differs only in the last bytes. */
function keyShareIn(serverHello: Buffer, ownKey: Buffer): KeyObject {
  const prefix = bytesOf(
    uint(2, EXTENSION.keyShare),
    uint(2, 4 + KEY_BYTES),
    uint(2, X25519),
    uint(2, KEY_BYTES),
  );
  const start = serverHello.lastIndexOf(prefix) + prefix.length;
  const key = bytesOf(ownKey.subarray(0, -KEY_BYTES), serverHello.subarray(start, start + KEY_BYTES));
  return createPublicKey({ key, format: "der", type: "spki" });
}

/** The client's Certificate message and, unless that is empty, its CertificateVerify. */
function proofOf(identity: Identity | undefined, transcript: Buffer): Buffer {
  const entries = identity?.chain.map((certificate) => bytesOf(sized(3, certificate), sized(2))) ?? [];
  const certificate = message(MESSAGE.certificate, sized(1), sized(3, ...entries));
  if (identity === undefined) return certificate;
  const signed = bytesOf(
    " ".repeat(64),
    "TLS 1.3, client CertificateVerify",
    0,
    hashOf(transcript, certificate),
  );
  const signature = sign("sha256", signed, identity.key);
  return bytesOf(certificate, message(MESSAGE.verify, uint(2, ECDSA_P256_SHA256), sized(2, signature)));
}
