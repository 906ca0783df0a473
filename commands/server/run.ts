/** Runs `kv server`: a master, a node and a front end in this process, until a signal or SHUTDOWN. */

import { existsSync } from "@std/fs";
import { resolve } from "node:path";
import { loneMachine } from "./alone.ts";
import { announcedAddress, clusterEndpoint, dataEndpoint } from "./announcement.ts";
import { noteKnown } from "./data_files.ts";
import { RedisConfFile } from "./conf_file.ts";
import { confFileIn } from "./conf_syntax.ts";
import { idle, retireAfter } from "./drained.ts";
import { checkRestoreFlags, foundUnlessPresent } from "./founding.ts";
import { launchOf } from "./launch.ts";
import { firstAddress, serverSockets } from "./listeners.ts";
import { hasPeers, type Machine } from "./machine.ts";
import { clientOptionsOf, pathOf, type Plan, planOf } from "./plan.ts";
import { holdDirectory, isDaemon, openLog, startDaemon, writePid } from "./process.ts";
import { loadRedisData, pendingRedisData } from "./redis_data.ts";
import { PsyncReplica } from "./replica.ts";
import { Supervisor } from "./supervisor.ts";
import { DeclaredUsers } from "./users.ts";
import { archiverOf } from "../archiver.ts";
import { Directories } from "../directories.ts";
import { type Context, ExitCode } from "../framework/command.ts";
import { RedisPort } from "../redis/port.ts";
import { OwnDumpFile, temporarySnapshot } from "../redis/snapshots.ts";
import { announcePage, openMonitor, realWorld, stopRequest } from "../servers.ts";
import { howToReach, Started } from "../up/cluster.ts";
import type { ProcessFacts } from "../../core/frontend/session.ts";
import { Master } from "../../core/master/master.ts";
import { DrainedError, MemberFiles } from "../../core/membership/member_files.ts";
import { DataNode } from "../../core/node/data_node.ts";
import { splitAddress } from "../../core/platform/address.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import type { Address, Log } from "../../core/platform/ports.ts";
import { applyMaxmemory } from "./maxmemory.ts";

export async function runServer(context: Context): Promise<number> {
  const plan = await planOf(context);
  checkRestoreFlags(plan);
  const users = new DeclaredUsers(plan);
  const replica = new PsyncReplica(plan);
  if (isDaemon(plan)) return await startDaemon(plan);
  const machine = hasPeers(plan.typed)
    ? (await import("./peers/machine.ts")).peerMachine(plan)
    : loneMachine(plan);
  const started = new Started();
  const shutdown = Promise.withResolvers<void>();
  const port = redisPortOf(plan, machine, users, started, shutdown.resolve);
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(holdDirectory(plan));
  await port.checkAddress();
  openLog(plan);
  cleanup.defer(writePid(plan));
  for (const line of plan.remarks) plan.io.err(line);
  cleanup.defer(() => port.close());
  cleanup.defer(() => started.stop());
  const supervisor = new Supervisor(plan);
  supervisor.starting();
  cleanup.defer(() => supervisor.stopping());
  const ended = Promise.race([stopRequest(plan), shutdown.promise]);
  const serving = start(plan, machine, port, users, replica, started).then(() => {
    supervisor.ready();
    return started.failed;
  });
  try {
    await Promise.race([ended, started.failed, serving]);
  } catch (error) {
    if (!(error instanceof DrainedError)) throw error;
    await started.stop();
    await port.close();
    supervisor.drained();
    await idle(plan, error, ended);
  }
  return ExitCode.done;
}

async function start(
  plan: Plan,
  machine: Machine,
  port: RedisPort,
  users: DeclaredUsers,
  replica: PsyncReplica,
  started: Started,
): Promise<void> {
  const { io, config, credentials } = plan;
  const directory = `${plan.directory}/node`;
  new MemberFiles(systemDisk, plan.directory).checkNotDrained();
  const redisData = pendingRedisData(plan, machine.isAlone);
  if (redisData !== undefined) await port.listen();
  else if (!machine.isAlone || existsSync(directory)) port.listenSoon();
  const worldOf = async (name: string) => ({
    ...await realWorld(config, name, credentials),
    isAlone: machine.isAlone,
  });
  const world = await worldOf("node");
  const masterWorld = await worldOf("master");
  const archiver = await archiverOf(config, masterWorld, plan.directory);
  using directories = await Directories.check(world, config, [directory]);
  const monitor = await openMonitor(
    plan,
    started.servers,
    () => port.isOpen ? [...started.nodes.keys()] : [],
    undefined,
    plan,
  );
  started.add(async () => await monitor?.close());
  announcePage(monitor, io);
  const { coordinator, peer, rotateSecret } = await machine.coordinate(started);
  await directories.join(coordinator);
  if (directories.areNew && peer === undefined) {
    await foundUnlessPresent(plan, coordinator, machine.master.address, redisData?.path);
  }
  const redisAddress = () => port.isOpen ? announcedAddress(plan, machine) : undefined;
  const node: DataNode = new DataNode({
    world,
    coordinator,
    config,
    credentials,
    ...machine.node,
    directory,
    role: "data",
    redisAddress,
    announcement: () => port.isOpen ? port.announcement : undefined,
    launch: () => launchOf(plan, machine, port, master.address),
    peer,
    rotateSecret,
  });
  const master = new Master({
    world: masterWorld,
    archiver,
    coordinator,
    config,
    credentials,
    ...machine.master,
    isBesideOwner: () => node.ownsAll,
    policy: machine.isAlone ? undefined : { hasVoters: peer !== undefined },
  });
  await started.start(master);
  await started.start(node);
  if (!machine.isAlone && peer === undefined) retireAfter(node, plan, started);
  // Otherwise the master would see its only node fail.
  if (machine.isAlone) started.add(() => master.stop());
  else started.add(() => master.stopArchiver());
  started.nodes.set(node.address, world.transport);
  // The load must know the limit, to raise it if the data need that.
  started.add(await applyMaxmemory(plan, node, world, machine.isAlone));
  if (redisData !== undefined) await loadRedisData(plan, redisData, node);
  else if (node.ring?.loading !== undefined) {
    await port.listen();
    await (await import("./restore.ts")).finishRestore(plan, node, started);
  }
  const stopAnnouncing = await users.apply(node, world);
  started.add(() => Promise.resolve(stopAnnouncing()));
  if (plan.hasRedisDefaults && isOpenToAll(plan, users)) {
    io.err(
      "warning: this server has no password, and serves everybody who reaches its port. Set --requirepass",
    );
  }
  started.add(await replica.start(node, world));
  started.add(() => port.close());
  await port.open([node.address], started.nodes);
  started.servers.push(port.source);
  io.err(machine.about);
  announceReady(plan, port, node.address, world.log);
}

function isOpenToAll({ conf, config, password }: Plan, users: DeclaredUsers): boolean {
  return conf["protected-mode"] === "no" && password === undefined && config.tls === "off" &&
    !users.logins.isNeeded;
}

function announceReady(plan: Plan, port: RedisPort, nodeAddress: Address, log: Log): void {
  const { io, config, credentials } = plan;
  io.err(
    howToReach([nodeAddress], config.tls) +
      (credentials.hasPassword && config.tls === "off" ? "  # with KV_REDIS_PASSWORD" : ""),
  );
  const address = splitAddress(port.address).port > 0 ? port.address : pathOf(plan, "unixsocket");
  // Test containers and scripts wait for Redis' words.
  log("info", "Ready to accept connections", { address });
  io.out(`ready redis ${address}\n`);
}

function redisPortOf(
  plan: Plan,
  machine: Machine,
  users: DeclaredUsers,
  started: Started,
  shutdown: () => void,
): RedisPort {
  const { conf, config, password, credentials, parameters } = plan;
  const { isAlone } = machine;
  const file = confFileIn(plan.args);
  return new RedisPort({
    address: firstAddress(plan),
    config,
    sentinelPort: plan.sentinelPort,
    hasOthers: !isAlone,
    server: {
      password,
      credentials,
      parameters,
      endpoints: { data: dataEndpoint(plan, machine), cluster: clusterEndpoint(plan, machine) },
      declared: users.logins,
      // Without the directive, a peer goes by the others.
      events: conf["notify-keyspace-events"] ?? (isAlone ? "" : undefined),
      process: {
        ...rdbFilesOf(plan, started),
        checkpoint: () => started.servers.find((each) => each instanceof DataNode)!.storage.checkpoint(),
        shutdown,
        aclFile: users.aclFile,
        confFile: file === undefined ? undefined : new RedisConfFile(resolve(file), users),
      },
      socketsOf: (options, needsLogin) => serverSockets(plan, options, needsLogin),
    },
  });
}

function rdbFilesOf(plan: Plan, { nodes }: Started): Pick<ProcessFacts, "dumpFile" | "snapshot"> {
  const { directory } = plan;
  const path = pathOf(plan, "dbfilename");
  const connect = async () =>
    (await import("../../core/client/connect.ts")).connect([...nodes.keys()].join(), clientOptionsOf(plan));
  return {
    dumpFile: path === undefined ? undefined : new OwnDumpFile(path, connect, () => noteKnown(plan, path)),
    snapshot: (request) => temporarySnapshot(request, directory),
  };
}
