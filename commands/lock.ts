/** `kv lock`: holds a lock while a command runs, or until a signal. */

import {
  clientFlags,
  type Command,
  type Context,
  flag,
  UnfinishedError,
  UsageError,
} from "./framework/command.ts";
import { connectToDatabase, databaseFlag } from "./keyspace/stored.ts";
import { Supervisor } from "./process/child.ts";
import { hold } from "./process/hold.ts";

export const lockFlags = [
  databaseFlag,
  flag("ttl DURATION", "the lock expires this long after its holder has crashed (default 10s)"),
  flag("wait DURATION", "give up after this duration, with exit code 3 (default: never)"),
];

export const lockCommand: Command = {
  summary: "run a command under a lock",
  usage: "lock NAME [flags] [-- COMMAND...]",
  description:
    `Waits for the lock, runs the command, releases the lock, and exits with the command's exit code.
Waiters get the lock in the order of arrival. The command finds the fencing token, which rises with
each holder, in KV_LOCK_TOKEN. SIGINT, SIGTERM, SIGHUP and SIGQUIT are passed on to it.

If the lock cannot be renewed, kv kills the command's process group before the lock expires, and the
exit code is 4. Without a command, it prints the token, and holds the lock until Ctrl-C.`,
  examples: ["kv lock migration -- ./migrate.sh --all", "kv lock report --wait 0s --ttl 30s -- make report"],
  arity: [1, 1],
  takesCommand: true,
  flags: [...clientFlags, ...lockFlags],
  run: (context) => runLocked(context, { announce: (token) => context.io.out(`${token}\n`) }),
};

/** What tells `kv elect` from `kv lock`. */
interface Role {
  /** The candidate's value in an election. */
  readonly value?: Uint8Array;
  /** Prints that the lock is held, if there is no command to run. */
  readonly announce: (token: number) => void;
}

/** Holds the lock that the first argument names, while the user's command runs or until a signal. */
export async function runLocked(context: Context, { value, announce }: Role): Promise<number> {
  const { io, args: [name], flags, userCommand } = context;
  if (userCommand?.length === 0) throw new UsageError("the command after -- is missing");
  const ttlMs = flags.duration("ttl");
  const waitMs = flags.duration("wait");
  const client = await connectToDatabase(context);
  using supervisor = new Supervisor(io);
  let dequeued: Promise<void> | undefined;
  try {
    await using lock = await client.lock(name!, {
      ...ttlMs !== undefined && { ttlMs },
      ...waitMs !== undefined && { waitMs },
      ...value !== undefined && { value },
      signal: supervisor.stopped,
      onBackgroundWork: (work) => dequeued = work,
    });
    const { token, lost } = lock;
    const held = { lost, env: { KV_LOCK_TOKEN: `${token}` }, announce: () => announce(token) };
    return supervisor.signalCode ?? await hold(context, supervisor, held);
  } catch (error) {
    if (supervisor.signalCode === undefined || error instanceof UnfinishedError) throw error;
    return supervisor.signalCode;
  } finally {
    // A ticket that stayed in the queue would hold up the next waiter until its TTL expires.
    await dequeued;
  }
}
