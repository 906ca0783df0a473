/** The file of KV_NEXT_PASSWORD_FILE, which has the password of a pod's next start. */

import { hasPeers } from "../../core/host/server/machine.ts";
import { ownPod } from "../../core/host/server/pod.ts";
import { readPasswordFile } from "../../core/host/conf/user_passwords.ts";
import type { ServerContext } from "./context.ts";
import { environment } from "../../core/platform/system.ts";
import type { PasswordFile } from "../../core/server/next_password.ts";

/** Returns the file, or undefined unless this is a pod with peers that will take its next password from there. */
export function nextPasswordFile(plan: ServerContext): PasswordFile | undefined {
  const path = environment("KV_NEXT_PASSWORD_FILE");
  // The directive overrides KV_REDIS_PASSWORD, also at the next start.
  if (path === undefined || ownPod() === undefined || plan.conf.requirepass || !hasPeers(plan.typed)) {
    return undefined;
  }
  return {
    path,
    read: () => readPasswordFile(path),
    isAwaited: (password) => plan.credentials.wasGreetedWith(password),
  };
}
