import { assert } from "@std/assert";
import { Bug } from "../../../core/platform/assert.ts";

/** Runs code that must fail an assertion, without exiting the process. Returns the assertion's message. */
export function bugOf(action: () => void): string {
  const reported: unknown[] = [];
  const listener = (event: ErrorEvent) => {
    event.preventDefault();
    reported.push(event.error);
  };
  addEventListener("error", listener);
  try {
    action();
  } catch (error) {
    assert(error === reported[0], "it threw, and reported no bug");
  } finally {
    removeEventListener("error", listener);
  }
  const [bug] = reported;
  assert(bug instanceof Bug, "it reported no bug");
  return bug.message;
}
