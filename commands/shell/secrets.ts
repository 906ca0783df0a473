/**
 * Recognizes the lines of the shell that have a password. A line that fails has one all the same, so this also covers
 * open quotes, comments, and what belongs in another program.
 */

import { splitWords } from "./words.ts";
import { withoutSecrets } from "../framework/process_list.ts";
import { quietly } from "../../core/platform/errors.ts";

/** The forms that the process list does not hide. They match a line in lower case, without quotes. */
const SECRET_FORMS = [
  // Redis' commands
  /^(# )?(kv )?auth /,
  /\b(call|hello|migrate|redis-cli)\b.* auth2? /,
  /\b(config|sentinel) (config )?set .*(pass|auth)/,
  // A rule of a user, also after a misspelt command
  /\b(set|setuser) \S+ (.* )?[<>]\S/,
  /\bsetuser .* [#!]\S/,
  // Flags and variables
  /(^| )--(pass|password)[= ]|--token=|\bredis-cli\b.* -a /,
  /(token|password|secret_access_key|_auth)=\S/,
  // The login of an address
  /--addr[= ]\S*@/,
];

/** Whether the line may have a password, its hash, or a token. */
export function hasSecret(line: string): boolean {
  const parsed = quietly(() => splitWords(line).map(({ text }) => text)) ?? [];
  const asTyped = line.replaceAll(/["']/g, "").trim().split(/\s+/);
  return [parsed, asTyped].some((words) => {
    const lowered = words.map((word) => word.toLowerCase());
    const text = lowered.join(" ");
    return withoutSecrets(lowered).join(" ") !== text || SECRET_FORMS.some((form) => form.test(text));
  });
}
