/** Converts errors to gRPC statuses with details, and back. proto/README.md documents the mapping. */

import type { status } from "@grpc/grpc-js";
import { splitAddress } from "../platform/address.ts";
import { ERROR_REASONS, type ErrorCode, KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import type { Address } from "../platform/ports.ts";
import type { ServerProtocol } from "./protocols.ts";
import { portBeside, PORTS } from "../platform/server_ports.ts";
import { Status as RpcStatus } from "../../proto/gen/google/rpc/status.ts";
import { ErrorCode as WireCode, ErrorDetail } from "../../proto/gen/kv/v1/kv.ts";

/** gRPC's status codes, repeated here so that short commands need not load grpc-js. */
export const Status = {
  OK: 0,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16,
} as const satisfies Partial<Record<keyof typeof status, number>>;

/** How a call ended. */
export interface CallStatus {
  readonly code: number;
  readonly details: string;
  /** The encoded google.rpc.Status from the header {@link DETAILS_KEY}. */
  readonly packed?: Uint8Array | undefined;
}

export const DETAILS_KEY = "grpc-status-details-bin";
const DETAIL_TYPE = "type.googleapis.com/kv.v1.ErrorDetail";
/**
 * The longest error message that is sent. It travels three times in the headers, and gRPC libraries accept only 8 KiB
 * of those.
 */
const ERROR_TEXT_BYTES_MAX = 1000;

/** The reason in the error of a call whose deadline has passed. */
export const TIMED_OUT = "timed out";

const WIRE: Readonly<Record<ErrorCode, readonly [WireCode, number]>> = {
  "wrong-owner": [WireCode.WRONG_OWNER, Status.FAILED_PRECONDITION],
  "unavailable": [WireCode.UNAVAILABLE, Status.UNAVAILABLE],
  "unreachable": [WireCode.UNREACHABLE, Status.UNAVAILABLE],
  "too-large": [WireCode.TOO_LARGE, Status.INVALID_ARGUMENT],
  "invalid": [WireCode.INVALID, Status.INVALID_ARGUMENT],
  "outcome-unknown": [WireCode.OUTCOME_UNKNOWN, Status.UNKNOWN],
  "client-forgotten": [WireCode.CLIENT_FORGOTTEN, Status.ABORTED],
  "disk-full": [WireCode.DISK_FULL, Status.RESOURCE_EXHAUSTED],
  "overloaded": [WireCode.OVERLOADED, Status.RESOURCE_EXHAUSTED],
  "forbidden": [WireCode.FORBIDDEN, Status.PERMISSION_DENIED],
  "damaged": [WireCode.DAMAGED, Status.DATA_LOSS],
  "refused": [WireCode.REFUSED, Status.FAILED_PRECONDITION],
  "internal": [WireCode.INTERNAL, Status.INTERNAL],
};

const CODES: ReadonlyMap<WireCode, ErrorCode> = new Map(
  Object.entries(WIRE).map(([code, [wire]]) => [wire, code as ErrorCode]),
);

/** An error that is sent as a gRPC status without a detail. Services that are not kv's own throw it. */
export class PlainStatus extends Error {
  override name = "PlainStatus";
  constructor(readonly status: number, message: string) {
    super(message);
  }
}

/**
 * The error for a caller without valid credentials. gRPC has a status of its own for that, and kv's clients see
 * `forbidden`.
 */
export class UnauthenticatedError extends KvError {
  constructor(message: string) {
    super("forbidden", message);
  }
}

/** Makes a KvError of whatever was thrown. Other errors are unexpected, so they become `internal`. */
export function asKvError(error: unknown): KvError {
  return error instanceof KvError ? error : new KvError("internal", messageOf(error), {}, { cause: error });
}

/** The wire form of an error. */
export function errorToDetail(error: KvError): ErrorDetail {
  const { reason } = error;
  return { code: WIRE[error.code][0], message: error.message, ...error.fields, ...reason && { reason } };
}

/**
 * Converts an error from its wire form. An unknown code, which a newer release may send, becomes `internal`, and an
 * unknown reason is dropped.
 */
export function errorFromDetail(detail: ErrorDetail): KvError {
  const code = CODES.get(detail.code) ?? "internal";
  if (code === "unreachable") return new UnreachableError(detail.message);
  const { slot, ringVersion, clientIdAboveMs, isNotActiveMaster } = detail;
  const fields = { slot, ringVersion, clientIdAboveMs, ...isNotActiveMaster && { isNotActiveMaster } };
  const reason = ERROR_REASONS.find((known) => known === detail.reason);
  return new KvError(code, detail.message, { ...fields, ...reason && { reason } });
}

/** The status that carries the error to the caller, with its detail. */
export function errorToStatus(thrown: unknown): CallStatus {
  if (thrown instanceof PlainStatus) return { code: thrown.status, details: shortened(thrown.message) };
  const error = asKvError(thrown);
  const code = error instanceof UnauthenticatedError ? Status.UNAUTHENTICATED : WIRE[error.code][1];
  const message = shortened(error.message);
  const value = ErrorDetail.encode({ ...errorToDetail(error), message }).finish();
  const packed = RpcStatus.encode({ code, message, details: [{ typeUrl: DETAIL_TYPE, value }] }).finish();
  return { code, details: message, packed };
}

/** Cuts out the middle of a long message, which is usually quoted input. The advice at the end stays. */
export function shortened(message: string): string {
  const bytes = new TextEncoder().encode(message);
  const text = (part: Uint8Array) => new TextDecoder().decode(part);
  if (bytes.length <= ERROR_TEXT_BYTES_MAX) return text(bytes); // without lone surrogates, on which grpc-js throws
  return `${text(bytes.subarray(0, ERROR_TEXT_BYTES_MAX / 2))} ... ${
    text(bytes.subarray(-ERROR_TEXT_BYTES_MAX / 2))
  }`;
}

/**
 * Converts the status of a failed call to `address` into an error. A status from kv has the error in its detail. Others
 * come from grpc-js or a proxy: a few prove that the request was not handled, and the rest leave that open.
 *
 * @param met the protocol that the server has spoken on the latest connection, if it has sent anything
 */
export function errorFromStatus(
  { code, details, packed }: CallStatus,
  address: Address,
  met?: ServerProtocol,
): KvError {
  const detail = detailIn(packed);
  if (detail !== undefined) return errorFromDetail(detail);
  if (code === Status.UNIMPLEMENTED) return unknownMethod(address);
  if (code === Status.UNAUTHENTICATED || code === Status.PERMISSION_DENIED) {
    return new KvError("forbidden", `${address} denies access: ${details}`);
  }
  if (code === Status.RESOURCE_EXHAUSTED && details.includes("larger than")) {
    return new KvError("too-large", `${address} refuses the message: ${details}`);
  }
  const hasMetAnother = met !== undefined && met !== "http2" && details.startsWith(NEVER_CONNECTED) &&
    !NOTHING_LISTENS.test(details);
  if (hasMetAnother) return otherProtocol(address, met);
  return connectionLost(address, code === Status.DEADLINE_EXCEEDED ? TIMED_OUT : details);
}

/**
 * Returns the error for a connection to `address` that failed or broke. `details` is the reason that the socket or
 * grpc-js gave.
 */
export function connectionLost(address: Address, details: string): UnreachableError {
  const [, absence, kind] = ABSENCES.find(([pattern]) => pattern.test(details)) ?? [];
  if (absence === undefined) return new UnreachableError(`${address} does not answer (${details})`);
  return absent(address, absence, kind);
}

/** Returns the error for a server that has answered a connection in a protocol other than kv's. */
export function otherProtocol(
  address: Address,
  protocol: Exclude<ServerProtocol, "http2">,
): UnreachableError {
  if (protocol === "tls") return absent(address, USES_TLS, "tls");
  if (protocol === "http") return absent(address, HTTP_PORT, "port");
  if (protocol === "unknown") {
    return absent(address, `that is the port of another service; ${TRY_DEFAULT}`, "port");
  }
  // It may also be a Sentinel or shard port, whose number says nothing about the server's other ports.
  const ports = new Set([portBeside(splitAddress(address).port, "node"), PORTS.node.number]);
  return absent(address, `that is a Redis port; try ${[...ports].join(" or ")}`, "port");
}

/** Returns the error for a server whose certificate has this problem, such as "has expired on ...". */
export function refusedCertificate(address: Address, problem: string): UnreachableError {
  return absent(address, `its certificate ${problem}`, "tls");
}

function absent(address: Address, absence: string, mismatch: Mismatch | undefined): UnreachableError {
  const options = { absence, isTlsMismatch: mismatch === "tls", isWrongPort: mismatch === "port" };
  return new UnreachableError(`${address} does not answer (${absence})`, options);
}

/** Returns the error for a method for which the server at `address` has no handler. */
export function unknownMethod(address: Address): KvError {
  return new KvError(
    "refused",
    `${address} does not know this request: it has another role, or another version`,
  );
}

/** Returns the error that ends the calls of a closed transport. */
export function transportClosed(): UnreachableError {
  return new UnreachableError("the transport has been closed");
}

/** Returns the error for a reply whose decoding or handling has thrown `cause`. */
export function cannotHandle(from: Address, cause: unknown): KvError {
  return new KvError("internal", `cannot handle the reply from ${from}: ${messageOf(cause)}`, {}, { cause });
}

/** What is wrong if something listens at the address. */
type Mismatch = "tls" | "port";

/** How grpc-js begins the status of a call that it could not send. */
const NEVER_CONNECTED = "No connection established";
/** A failure of the attempt to connect, after which what an earlier connection has met no longer counts. */
const NOTHING_LISTENS = /Last error:.*\b(connect E[A-Z]+|ENOTFOUND|EAI_AGAIN)\b/;
/** The error of a handshake that the server has answered in another protocol. */
export const LACKS_TLS = /wrong version number/;
/** What is said of any other certificate that is refused. `certificate_dates.ts` looks whether its dates are to blame. */
export const NOT_SIGNED = "its certificate is not signed by the CA in ca.crt";
const TRY_DEFAULT = `try ${PORTS.node.number}`;
const HTTP_PORT = `that is an HTTP port, such as the console's; ${TRY_DEFAULT}`;
const USES_TLS = "it closes the connection because it uses TLS: set KV_TLS to your certificate directory";

/** Failures to connect, after which no request was sent, and how to report them. */
const ABSENCES: readonly (readonly [pattern: RegExp, words: string, kind?: Mismatch])[] = [
  [/ECONNREFUSED|Connection refused/, "connection refused"],
  [/ENOTFOUND|EAI_AGAIN|Name resolution failed|failed to lookup address/, "unknown host"],
  [LACKS_TLS, "the server does not use TLS: leave out --tls and KV_TLS", "tls"],
  [/altnames/, "its certificate is not a server certificate", "tls"],
  [/certificate/i, NOT_SIGNED, "tls"],
  [/no.?application.?protocol/i, HTTP_PORT, "port"],
  [
    /Last error: Failed to connect/,
    "it closes the connection: it may be the port of another service, such as ZooKeeper, or it needs KV_TLS",
    "port",
  ],
];

function detailIn(packed: Uint8Array | undefined): ErrorDetail | undefined {
  if (packed === undefined) return undefined;
  try {
    const any = RpcStatus.decode(new Uint8Array(packed)).details.find(({ typeUrl }) =>
      typeUrl === DETAIL_TYPE
    );
    return any && ErrorDetail.decode(any.value);
  } catch {
    return undefined;
  }
}
