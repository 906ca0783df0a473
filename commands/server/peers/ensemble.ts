/** The ZooKeeper ensemble that the machines of `--peers` make among themselves. */

import { resolve } from "node:path";
import { Supervisor } from "./supervisor.ts";
import { portBeside } from "../machine.ts";
import type { Plan } from "../plan.ts";
import type { ServerWorld } from "../../servers.ts";
import { isFree, type Started } from "../../up/cluster.ts";
import { type EnsembleMember, type Properties, writeConfiguration } from "../../zookeeper/configuration.ts";
import { javaCommand } from "../../zookeeper/java.ts";
import { joinAddress, splitAddress } from "../../../core/platform/address.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { tokenOfPassword } from "../../../core/platform/password.ts";
import type { Address } from "../../../core/platform/ports.ts";
import { sha1Hex } from "../../../core/platform/sha1.ts";
import { fnv1a32Binary } from "../../../core/ring/keys.ts";

const IDS = 254;
/** The ZooKeeper of a killed server may hold its ports for a moment. */
const PORT_WAIT_MS = 3000, PORT_POLL_MS = 100;

/** A failover needs a leader, which may have been on the dead machine. It is missed after 600 ms, as an owner is. */
const TIMING: Properties = { tickTime: 200, syncLimit: 3, initLimit: 50, maxSessionTimeout: 60_000 };

/** Machines are named by their Redis addresses. */
export interface Peers {
  readonly all: readonly Address[];
  readonly self: Address;
  /** The host of `self`, or a wildcard. */
  readonly listenHost: string;
}

/** An ID depends neither on the order of the list nor, but for a collision, on the others. So machines can be replaced. */
export function membersOf(all: readonly Address[]): Map<Address, EnsembleMember> {
  const members = new Map<Address, EnsembleMember>();
  for (const address of all.toSorted()) {
    let id = fnv1a32Binary(address) % IDS + 1;
    while (members.values().some((other) => other.id === id)) id = id % IDS + 1;
    const { host, port } = splitAddress(address);
    members.set(address, {
      id,
      host,
      ports: (["zooKeeper", "quorum", "election"] as const).map((kind) => portBeside(port, kind)),
    });
  }
  return members;
}

/**
 * Starts this machine's server, and does not wait for a quorum. kv connects only to that one: it is up whenever kv is,
 * and serves whenever it reaches a majority.
 */
export async function startZooKeeper(
  plan: Plan,
  { all, self, listenHost }: Peers,
  world: ServerWorld,
  started: Started,
): Promise<{ readonly address: Address; readonly login: string | undefined }> {
  const [{ config, password }, directory, members] = [plan, `${plan.directory}/zookeeper`, membersOf(all)];
  const [command, member] = [await javaCommand(directory), members.get(self)!];
  const untilMs = world.clock.monotonicMs() + PORT_WAIT_MS;
  for (const port of member.ports) {
    while (!isFree(joinAddress({ host: listenHost, port }))) {
      if (world.clock.monotonicMs() < untilMs) await world.clock.sleep(PORT_POLL_MS);
      else {throw new KvError(
          "refused",
          `ZooKeeper's port ${port} is taken. Stop what uses it, or move it with another --port`,
        );}
    }
  }
  const isWildcard = listenHost !== member.host, { certificates } = world;
  const own = {
    ...member,
    host: isWildcard ? "127.0.0.1" : listenHost,
    directory,
    tls: certificates && resolve(config.tls),
  };
  const login = certificates === undefined && password !== undefined
    ? `kv:${tokenOfPassword(password)}`
    : undefined;
  const more = { ...TIMING, ...superuser(certificates?.subject, login), quorumListenOnAllIPs: isWildcard };
  const supervisor = new Supervisor(
    world,
    command,
    () => writeConfiguration(own, [...members.values()], more),
  );
  supervisor.ended.catch(started.fail);
  certificates?.onChange(() => supervisor.restart());
  started.add(() => supervisor.stop());
  return { address: joinAddress({ host: own.host, port: own.ports[0]! }), login };
}

/** kv is let in whatever the ACLs say, so that its password or certificate can change. */
function superuser(subject: string | undefined, login: string | undefined): Properties {
  if (subject !== undefined) {
    return { "X509AuthenticationProvider.superUser": subject.split(", ").reverse().join() };
  }
  if (login === undefined) return { skipACL: "yes" };
  return {
    "DigestAuthenticationProvider.superDigest": `kv:${Uint8Array.fromHex(sha1Hex(login)).toBase64()}`,
  };
}
