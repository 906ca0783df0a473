/** How a separate master or node, and `kv up --zookeeper`, log in to ZooKeeper and to each other. */

import { mayBePlain, transitionOf } from "./transition.ts";
import { type ServerWorld, sharedZookeeper, zookeeper } from "./world.ts";
import type { Client } from "../client/api.ts";
import { Credentials } from "../cluster/credentials.ts";
import { readOperatorPassword, writeOperatorPassword } from "../cluster/operator_password.ts";
import type { SharedSecret } from "../cluster/shared_secret.ts";
import type { Coordinator } from "../coordination/coordinator.ts";
import type { Config } from "../platform/config.ts";
import { systemDisk } from "../platform/disk.ts";
import { KvError, quietly } from "../platform/errors.ts";
import { passwordOfEnvironment } from "../platform/password.ts";
import { hashOfPassword } from "../platform/password_hash.ts";
import type { Address } from "../platform/ports.ts";
import { environment } from "../platform/system.ts";

/** Where a process keeps the secret through restarts. */
export interface SecretPlace {
  /** The directory, or undefined if the process has none. */
  readonly directory: string | undefined;
  /** Whether that is a node's data directory. Any other is written only if the cluster needs a login. */
  readonly isNode: boolean;
}

/**
 * Returns the credentials of a separate process, with the secrets that it has saved. It needs none if it has only TLS,
 * since certificates then identify the servers.
 */
export function separateCredentials(config: Config, { directory }: SecretPlace): Credentials | undefined {
  if (!mayBePlain(config)) return undefined;
  const credentials = Credentials.ofSeparateProcess(passwordOfEnvironment(), config.tls !== "off");
  if (directory === undefined) return credentials;
  const { secrets } = credentials;
  // The checks of the directory report why it cannot be read.
  quietly(() => secrets.load(systemDisk, directory));
  const invitation = quietly(() => readOperatorPassword(systemDisk, directory));
  if (invitation !== undefined && !secrets.includes(invitation)) secrets.adopt(invitation);
  return credentials;
}

/** Returns the coordinator of a separate process. The caller starts and stops `sharedSecret`. */
export async function separateZookeeper(
  config: Config,
  world: ServerWorld,
  credentials: Credentials | undefined,
  place: SecretPlace,
): Promise<{ readonly coordinator: Coordinator; readonly sharedSecret?: SharedSecret }> {
  if (credentials === undefined) return { coordinator: await zookeeper(config, world) };
  const save = () => saveSecrets(credentials, place);
  return await sharedZookeeper(config, world, { credentials, isNode: place.isNode, save });
}

function saveSecrets(
  { isGuarded, secrets, operatorPassword }: Credentials,
  { directory, isNode }: SecretPlace,
): void {
  if (!isNode && !isGuarded) return;
  if (directory === undefined) throw new KvError("invalid", "HOME is not set: name a directory with --data");
  systemDisk.makeDirectory(directory);
  secrets.save(systemDisk, directory);
  if (operatorPassword !== undefined) writeOperatorPassword(systemDisk, directory, operatorPassword);
}

/** Returns the directory of a master that names none. Each cluster and address has its own. */
export function masterDirectory({ zk, root }: Config, address: Address): string | undefined {
  const home = environment("HOME");
  const state = environment("XDG_STATE_HOME") ?? (home && `${home}/.local/state`);
  const name = hashOfPassword(JSON.stringify([zk.toSorted(), root, address])).slice(0, 16);
  return state && `${state}/kv/masters/${name}`;
}

/** Opens a client with the rights of a server. */
export async function connectAsServer(
  addresses: string,
  config: Config,
  { token }: Credentials,
): Promise<Client> {
  const { connect } = await import("../client/connect.ts");
  return connect(addresses, { ...config, transition: transitionOf(config), serverToken: token });
}
