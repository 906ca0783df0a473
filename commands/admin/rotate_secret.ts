/** `kv admin rotate-secret`: gives the servers of a cluster a new secret. */

import { type Context, ExitCode, printOutcome } from "../framework/command.ts";

export async function rotateSecret(context: Context): Promise<number> {
  const client = await context.connect();
  await client.admin.rotateSecret();
  printOutcome(
    context,
    { rotated: true },
    "the machines have a new secret, and no longer accept the former one\n",
  );
  return ExitCode.done;
}
