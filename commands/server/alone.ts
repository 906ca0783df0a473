/** A standalone server: the embedded coordinator, and the gRPC ports on loopback unless it has been a member. */

import { basename } from "node:path";
import { portBeside } from "../../core/platform/server_ports.ts";
import type { Machine } from "../../core/server/machine.ts";
import { formerPorts, forward } from "../../core/host/peers/former_ports.ts";
import { STORE_NAME } from "../../core/host/server/store.ts";
import type { ServerContext } from "./context.ts";
import { refuseTyped } from "../framework/command.ts";
import { REDIS_PORT } from "../redis/address.ts";
import { serverAddress } from "../process/address.ts";
import { EmbeddedCoordinator } from "../../core/coordination/embedded.ts";
import { numberAfter } from "../../core/membership/greetings.ts";
import { type FormerMember, MemberFiles } from "../../core/membership/member_files.ts";
import { joinAddress, splitAddress } from "../../core/platform/address.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { KvError, quietly } from "../../core/platform/errors.ts";
import type { Address } from "../../core/platform/ports.ts";
import { stderrLog, systemClock } from "../../core/platform/system.ts";
import { shellWord } from "../../core/platform/shell_word.ts";
import { isFree } from "../../core/rpc/port_trial.ts";

/**
 * A standalone server's node listens at a predictable port if its Redis port is among this many from 6379 on. Otherwise
 * the node takes any free port.
 */
const USUAL_PORTS = 100;

/**
 * Returns the ports and the coordinator of a server without peers.
 *
 * @throws KvError or UsageError if the directory or the flags are those of a machine with peers
 */
export function standaloneMachine(plan: ServerContext): Machine {
  const { config, typed, directory } = plan;
  refuseTyped(typed, ["advertise"], (flag) => `${flag} needs --peers`);
  const files = new MemberFiles(systemDisk, directory);
  files.checkNotDrained();
  const recoveredBy = files.aloneBy();
  if (files.isMember() && recoveredBy === undefined) {
    throw new KvError(
      "invalid",
      `${directory} is one of several replicas, and may lack writes: start it with its --peers. To go on with ` +
        `this machine alone, see kv admin keep-only. If the other machines are gone for good, see kv admin recover --dir ${
          shellWord(basename(directory) === STORE_NAME ? plan.conf.dir : directory)
        }`,
    );
  }
  const former = recoveredBy === undefined ? files.formerMember() : formerMemberOf(files);
  const { node, master } = portsOf(plan, former);
  const address = node.advertised ?? node.address;
  return {
    isAlone: true,
    node,
    master,
    about: `this server has one replica, in ${directory}. With --peers, its data survives the machine`,
    async coordinate(started) {
      if (recoveredBy !== undefined) {
        if (former !== undefined) files.saveFormerMember(former);
        await (await import("../../core/host/peers/last_member.ts")).becomeStandalone(
          plan,
          address,
          recoveredBy,
        );
      }
      const log = stderrLog(config.logLevel, "coordinator");
      const coordinator = new EmbeddedCoordinator({
        disk: systemDisk,
        log,
        directory: `${directory}/coordinator`,
        failed: started.fail,
      });
      started.add(() => coordinator.close());
      if (address !== former?.address) return { coordinator };
      const stopForwarding = forward(usualAddress(plan), node);
      started.add(() => Promise.resolve(stopForwarding()));
      return { coordinator, former };
    },
  };
}

/**
 * Returns the address that the machine had as a member, at its first start alone. It is unknown if the
 * directory has no `member.json`, because that was lost or the data is of 0.4.
 */
function formerMemberOf(files: MemberFiles): FormerMember | undefined {
  const member = quietly(() => files.member());
  if (member === undefined) return files.formerMember();
  return { address: member.address, aloneSince: numberAfter(member.generation.number, systemClock) };
}

function portsOf(plan: ServerContext, former: FormerMember | undefined): Pick<Machine, "node" | "master"> {
  const { config, flags, io } = plan;
  const named = flags.text("addr");
  if (named === undefined && former !== undefined) {
    const ports = formerPorts(plan, former.address);
    if (typeof ports !== "string") return ports;
    io.err(
      `warning: the gRPC port is no longer at ${former.address}, because ${ports}. So kv redis and tools on other ` +
        "machines do not reach this server, and neither do the machines that it has left",
    );
  }
  const address = named === undefined ? usualAddress(plan) : serverAddress(named, flags, config);
  return { node: { address }, master: { address: joinAddress({ ...splitAddress(address), port: 0 }) } };
}

function usualAddress({ conf, hasRedisDefaults }: ServerContext): Address {
  // The image's health check asks the port beside 6379.
  const port = hasRedisDefaults ? REDIS_PORT : conf.port || conf["tls-port"] || REDIS_PORT;
  const usual = `127.0.0.1:${portBeside(port, "node")}`;
  return port >= REDIS_PORT && port < REDIS_PORT + USUAL_PORTS && isFree(usual) ? usual : "127.0.0.1:0";
}
