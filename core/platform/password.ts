/** The one password of `kv server`, on ports other than Redis'. */

import { newSha256 } from "./sha256.ts";
import { environment } from "./system.ts";

export function passwordOfEnvironment(): string | undefined {
  return environment("KV_REDIS_PASSWORD");
}

/** What stands for the password in kv's own protocols, where a token is one word of ASCII. */
export function tokenOfPassword(password: string | undefined): string | undefined {
  return password && newSha256().update(password).digest("hex");
}
