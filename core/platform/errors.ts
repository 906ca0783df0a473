/**
 * Errors that can be sent to another process. The codes and reasons are stable; the message names the
 * problem and the way out.
 */

export type ErrorCode =
  | "wrong-owner"
  | "unavailable"
  | "unreachable"
  | "too-large"
  | "invalid"
  | "outcome-unknown"
  | "client-forgotten"
  | "disk-full"
  | "overloaded"
  | "forbidden"
  | "damaged"
  | "refused"
  | "internal";

/**
 * The machine-readable causes that an error may have besides its `code`, for callers that must tell them apart.
 * `proto/README.md` explains each.
 */
export const ERROR_REASONS = [
  "read-only",
  "loading",
  "too-few-replicas",
  "out-of-memory",
  "stale-history",
  "other-loader",
  "other-writer",
] as const;

export type ErrorReason = typeof ERROR_REASONS[number];

interface ErrorFields {
  /** The cause, for code that acts on it. */
  readonly reason?: ErrorReason | undefined;
  /** The slot that the request was about. */
  readonly slot?: number | undefined;
  /** The newest ring version that the answering node knows. */
  readonly ringVersion?: number | undefined;
  /** The time that the timestamp of a new client ID must exceed. It comes with the code `client-forgotten`. */
  readonly clientIdAboveMs?: number | undefined;
  /**
   * Whether the answering master is not the active one, to which the request should go. It comes with the code
   * `unavailable`.
   */
  readonly isNotActiveMaster?: boolean | undefined;
}

export class KvError extends Error {
  override name = "KvError";
  /** The error's reason, or else that of the error that it wraps. */
  declare readonly reason?: ErrorReason;

  constructor(
    readonly code: ErrorCode,
    message: string,
    readonly fields: ErrorFields = {},
    options?: ErrorOptions,
  ) {
    super(message, options);
    const reason = fields.reason ?? (options?.cause instanceof KvError ? options.cause.reason : undefined);
    if (reason !== undefined) this.reason = reason;
  }
}

/**
 * The error when another process did not answer in time, or the connection broke. That process may have handled the
 * request.
 */
export class UnreachableError extends KvError {
  override name = "UnreachableError";
  /** Set if no server is at the address, with a reason such as "connection refused". Then nothing was sent. */
  readonly absence: string | undefined;
  /**
   * Whether the connection failed because the two sides disagree about TLS: only one uses it, or a certificate is
   * refused.
   */
  readonly isTlsMismatch: boolean;
  /** Whether something listens at the address that is not a gRPC port of kv, such as a Redis port. */
  readonly isWrongPort: boolean;
  constructor(
    message: string,
    options: ErrorOptions & { absence?: string | undefined; isTlsMismatch?: boolean; isWrongPort?: boolean } =
      {},
  ) {
    super("unreachable", message, {}, options);
    this.absence = options.absence;
    this.isTlsMismatch = options.isTlsMismatch ?? false;
    this.isWrongPort = options.isWrongPort ?? false;
  }
}

/** Returns the machine-readable cause of a thrown error, or undefined if it has none. */
export function reasonOf(error: unknown): ErrorReason | undefined {
  return error instanceof KvError ? error.reason : undefined;
}

/** Whether a call that was meant for one process found no listener at its address, or another process. */
export function isAbsence(error: unknown): boolean {
  if (error instanceof UnreachableError) return error.absence !== undefined;
  return error instanceof KvError && error.code === "refused";
}

/** Whether a call got no answer at all, not even one that shows another protocol or refuses the caller. */
export function isSilence(error: unknown): boolean {
  return error instanceof UnreachableError && !error.isTlsMismatch && !error.isWrongPort;
}

/** Whether the error means that the server has refused the password, or that the two sides disagree about TLS. */
export function isLoginProblem(error: unknown): boolean {
  if (error instanceof UnreachableError) return error.isTlsMismatch;
  return error instanceof KvError && error.code === "forbidden";
}

/** The text of anything that was thrown. */
export function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  // Deno's own message advises a flag that kv does not have.
  const path = error.name === "NotCapable" && /^Requires all access to "(.*)"/.exec(error.message)?.[1];
  return path
    ? `Deno keeps kv out of /dev, /proc and /sys, and so of ${path}. Choose a path elsewhere`
    : error.message;
}

/** How a message with the reason `out-of-memory` begins. */
export const OUT_OF_MEMORY = "out of memory";

/** What a server says of a wrong password. A machine passes it on as a part of why it waits for its peers. */
export const OTHER_PASSWORD = "the server's password is another";

/** How the message begins when a write is refused because the cluster follows a Redis. Libraries know the sentence. */
export const READ_ONLY = "You can't write against a read only replica.";

export function readOnlyText(source: string): string {
  return `${READ_ONLY} kv follows ${source} until REPLICAOF NO ONE or kv import --unfollow`;
}

/** Returns the error that refuses a write while the cluster follows the Redis at `source`. */
export function readOnlyError(source: string): KvError {
  return new KvError("refused", readOnlyText(source), { reason: "read-only" });
}

/** The message that refuses a read while the cluster has only a part of the Redis at `source`. Libraries know its start. */
export function partialCopyText(source: string): string {
  return `Redis is loading the dataset in memory: kv has only a part of the keys of ${source} so far. ` +
    "Try again later, or run kv import --unfollow";
}

/** The result of `attempt`, or undefined if it throws. For steps whose failure does no harm. */
export function quietly<T>(attempt: () => T): T | undefined {
  try {
    return attempt();
  } catch {
    return undefined;
  }
}
