/** `--user-passwords`: the passwords of the command line's users, in files, so that no argument has a secret. */

import { COMMAND_LINE, type Directive } from "./syntax.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { readTextFile } from "../../platform/text_input.ts";

/** Returns the password in a file, without the white space around it. Throws if there is none. */
export function readPasswordFile(path: string): string {
  const password = readTextFile(path).trim();
  if (password === "") throw new Error("the file is empty");
  return password;
}

/**
 * Returns the `user` directives, with the password of each file in the directory as the last rule of its user, where
 * no `nopass` or `reset` undoes it. Names that begin with a dot are skipped, since Kubernetes has its own in a mounted
 * Secret.
 *
 * @throws KvError `invalid` if a file has no password, or no user on the command line
 */
export function withPasswordFiles(users: readonly Directive[], directory: string | undefined): Directive[] {
  const result = [...users];
  if (directory === undefined) return result;
  let path = directory;
  try {
    for (const { name } of [...Deno.readDirSync(directory)].filter(({ name }) => !name.startsWith("."))) {
      path = `${directory}/${name}`;
      const at = result.findIndex(({ place, values }) => place === COMMAND_LINE && values[0] === name);
      const user = result[at];
      if (user === undefined) throw new Error("no --user has this name. Add one, or remove the file");
      result[at] = { ...user, values: [...user.values, `>${readPasswordFile(path)}`] };
    }
  } catch (cause) {
    // The reader's errors name the file themselves.
    const problem = cause instanceof KvError ? cause.message : `${path}: ${messageOf(cause)}`;
    throw new KvError("invalid", `--user-passwords: ${problem}`, {}, { cause });
  }
  return result;
}
