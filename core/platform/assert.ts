/**
 * Assertions, which stay on in production. An impossible value is a bug in kv. The process must not continue with it: it
 * could write it to disk, or replicate it.
 *
 * Assert only what this program itself must ensure. Bytes, messages, settings and files come from outside: code that
 * finds them invalid throws a `KvError`.
 */

/** A bug in kv, found by `assert` or `known`. No `catch` sees it, except around {@link looking}: the process has ended by then. */
export class Bug extends Error {
  override name = "Bug";
}

/**
 * Ends the process unless the condition holds. `what` states it in words or as a formula, such as "committedLsn <=
 * durableLsn".
 */
export function assert(condition: boolean, what: string): asserts condition {
  if (!condition) end(`this must be true, and is not: ${what}`);
}

/** Returns the value, which must be defined. `what` names it, such as "the owner of the slot". */
export function known<T>(value: T | undefined | null, what: string): T {
  if (value === undefined || value === null) end(`this must be known, and is not: ${what}`);
  return value;
}

let isLooking = false;

/**
 * Runs code that only describes the server, as for a scrape or a status. An assertion that fails in it throws, and so
 * fails that request alone. Such code runs in every state of a server, and it has changed nothing that could spread.
 * This covers only what `describe` does before it returns.
 */
export function looking<T>(describe: () => T): T {
  const wasLooking = isLooking;
  isLooking = true;
  try {
    return describe();
  } finally {
    isLooking = wasLooking;
  }
}

/**
 * Reports the bug as an uncaught error, which ends the process here and now. An exception would first meet the
 * `catch` of some caller, written for other errors. It is only thrown where a test listens to "error" and prevents the
 * end.
 */
function end(message: string): never {
  const bug = new Bug(message);
  if (!isLooking) reportError(bug);
  throw bug;
}
