/** What a command does while it holds a lock or a session: it runs the user's command, or waits for a signal. */

import { type Context, ExitCode, UnfinishedError } from "../framework/command.ts";
import type { ChildOptions, Supervisor } from "./child.ts";
import { onAbort } from "../../core/client/abort.ts";
import { messageOf } from "../../core/platform/errors.ts";

interface Held extends Pick<ChildOptions, "env"> {
  /** Aborts before anybody else can see that it is lost. */
  readonly lost: AbortSignal;
  /** Prints that it is held, if there is no command to run. */
  readonly announce: () => void;
}

/**
 * Resolves with the command's exit code, once its process group is empty: a worker may outlive the script that has
 * started it. After a loss it kills the group, and throws {@link UnfinishedError}.
 */
export async function hold(
  { userCommand }: Context,
  supervisor: Supervisor,
  { lost, env, announce }: Held,
): Promise<number> {
  lost.throwIfAborted();
  if (userCommand === undefined) {
    announce();
    await new Promise<void>((resolve) => onAbort(AbortSignal.any([lost, supervisor.stopped]), resolve));
    if (lost.aborted) throw new UnfinishedError(messageOf(lost.reason));
    return ExitCode.done;
  }
  const code = await supervisor.run(userCommand, { env, kill: lost, awaitsGroup: true });
  if (lost.aborted) throw new UnfinishedError(`${messageOf(lost.reason)}. The command was killed`);
  return code;
}
