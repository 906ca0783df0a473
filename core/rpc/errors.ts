/** Turns errors into gRPC statuses with details, and back. The table is that of kv.proto. */

import type { status } from "@grpc/grpc-js";
import { type ErrorCode, KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import type { Address } from "../platform/ports.ts";
import { Status as RpcStatus } from "../../proto/gen/google/rpc/status.ts";
import { ErrorCode as WireCode, ErrorDetail } from "../../proto/gen/kv/v1/kv.ts";

/** gRPC's numbers. Commands use them without the library, which takes long to load. */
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
} as const satisfies Partial<Record<keyof typeof status, number>>;

/** How a call ended. */
export interface CallStatus {
  readonly code: number;
  readonly details: string;
  /** In the header {@link DETAILS_KEY}: a google.rpc.Status. */
  readonly packed?: Uint8Array | undefined;
}

export const DETAILS_KEY = "grpc-status-details-bin";
const DETAIL_TYPE = "type.googleapis.com/kv.v1.ErrorDetail";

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

/** Thrown by services that are not kv's own. Their errors are gRPC statuses without a detail. */
export class PlainStatus extends Error {
  override name = "PlainStatus";
  constructor(readonly status: number, message: string) {
    super(message);
  }
}

/** Makes a KvError of whatever was thrown. Other errors are unexpected, so they become `internal`. */
export function asKvError(error: unknown): KvError {
  return error instanceof KvError ? error : new KvError("internal", messageOf(error), {}, { cause: error });
}

export function errorToDetail(error: KvError): ErrorDetail {
  return { code: WIRE[error.code][0], message: error.message, ...error.fields };
}

/** An unknown code, which a newer program may send, becomes `internal`. */
export function errorFromDetail(detail: ErrorDetail): KvError {
  const code = CODES.get(detail.code) ?? "internal";
  if (code === "unreachable") return new UnreachableError(detail.message);
  const { slot, ringVersion, clientIdAboveMs } = detail;
  return new KvError(code, detail.message, { slot, ringVersion, clientIdAboveMs });
}

/** The status that carries the error to the caller, with its detail. */
export function errorToStatus(thrown: unknown): CallStatus {
  if (thrown instanceof PlainStatus) return { code: thrown.status, details: thrown.message };
  const error = asKvError(thrown);
  const code = WIRE[error.code][1];
  const detail = { typeUrl: DETAIL_TYPE, value: ErrorDetail.encode(errorToDetail(error)).finish() };
  const packed = RpcStatus.encode({ code, message: error.message, details: [detail] }).finish();
  return { code, details: error.message, packed };
}

/**
 * Turns the status of a failed call to `address` into an error. If kv sent the status, its detail has the error
 * itself. All others come from the gRPC library. Two of them say that the request was not handled; the rest leave
 * that open.
 */
export function errorFromStatus({ code, details, packed }: CallStatus, address: Address): KvError {
  const detail = detailIn(packed);
  if (detail !== undefined) return errorFromDetail(detail);
  if (code === Status.UNIMPLEMENTED) {
    const what = `${address} does not know this request: it has another role, or another version`;
    return new KvError("refused", what);
  }
  if (code === Status.RESOURCE_EXHAUSTED && details.includes("larger than")) {
    return new KvError("too-large", `${address} refuses the message: ${details}`);
  }
  const absence = absenceIn(details);
  const reason = absence ?? (code === Status.DEADLINE_EXCEEDED ? "the time limit has passed" : details);
  return new UnreachableError(`${address} does not answer (${reason})`, { absence });
}

export function cannotHandle(from: Address, error: unknown): KvError {
  return new KvError("internal", `cannot handle the answer of ${from}: ${messageOf(error)}`, {}, {
    cause: error,
  });
}

/** The library's reasons for having no connection, in plain words. */
const ABSENCES: readonly (readonly [pattern: RegExp, words: string])[] = [
  [/ECONNREFUSED|Connection refused/, "connection refused"],
  [/ENOTFOUND|Name resolution failed|failed to lookup address/, "unknown host"],
  [/wrong version number/, "nothing is encrypted there: leave --tls and KV_TLS out"],
  [/altnames/, "its certificate is not that of a server"],
  [/certificate/i, "its certificate is not from the authority in ca.crt"],
  [
    /Last error: Failed to connect|TLS alert/,
    "it ends the connection. If it has certificates, name yours with KV_TLS",
  ],
];

function absenceIn(details: string): string | undefined {
  return ABSENCES.find(([pattern]) => pattern.test(details))?.[1];
}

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
