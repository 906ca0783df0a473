/** The credentials of `kv up`, with which its Redis port, its console and its shell log in at the servers. */

import type { Plan } from "./cluster.ts";
import { Credentials } from "../../core/cluster/credentials.ts";
import { readOperatorPassword, writeOperatorPassword } from "../../core/cluster/operator_password.ts";
import { SECRET_BYTES } from "../../core/cluster/secrets.ts";
import { separateCredentials } from "../../core/host/separate_login.ts";
import { mayBePlain } from "../../core/host/transition.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { messageOf, quietly } from "../../core/platform/errors.ts";
import { passwordOfEnvironment } from "../../core/platform/password.ts";
import { systemRandom } from "../../core/platform/system.ts";

/** Creates the credentials. With only TLS there are none, since the ports ask for a login in any case. */
export function credentialsOf(
  { config, directory, io }: Plan,
  hasProcesses: boolean,
): Credentials | undefined {
  if (hasProcesses) return separateCredentials(config, { directory, isNode: false });
  if (!mayBePlain(config)) return undefined;
  const secret = quietly(() => readOperatorPassword(systemDisk, directory)) ??
    systemRandom.bytes(SECRET_BYTES).toHex();
  const credentials = new Credentials(passwordOfEnvironment(), config.tls !== "off", secret);
  credentials.onChange(() => {
    try {
      if (credentials.isGuarded) writeOperatorPassword(systemDisk, directory, secret);
    } catch (error) {
      io.err(`warning: the operator's password was not saved: ${messageOf(error)}`);
    }
  });
  return credentials;
}
