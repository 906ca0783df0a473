/** Runs `kv server`: a master, a node and a front end in this process, until a signal or SHUTDOWN. */

import { resolve } from "node:path";
import { hostBytes } from "../../core/platform/memory/container.ts";
import { standaloneMachine } from "./alone.ts";
import { announcedAddress, clusterEndpoint, dataEndpoint } from "../../core/host/server/announcement.ts";
import { lastEditOf } from "../../core/host/conf/conf.ts";
import { RedisConfFile } from "../../core/host/server/conf_file.ts";
import { confFileIn } from "./arguments.ts";
import { isDaemon, releaseStarter, startDaemon } from "./daemon.ts";
import { idle } from "./drained.ts";
import { checkFounding, checkRestoreFlags, namesArchive } from "./founding.ts";
import { firstAddress, serverSockets } from "../../core/host/server/listeners.ts";
import { hasPeers } from "../../core/host/server/machine.ts";
import { barrierAt, GrpcPorts } from "../../core/host/server/grpc_ports.ts";
import { planOf, type ServerContext } from "./context.ts";
import { clientOptionsOf, pathOf } from "../../core/host/server/plan.ts";
import { ownPod } from "../../core/host/server/pod.ts";
import { holdDirectory, openLog, writePid } from "../../core/host/server/process.ts";
import { RedisFiles } from "./redis_files.ts";
import { checkSafeguards, claimStore } from "../../core/host/server/store_claim.ts";
import { Supervisor } from "../../core/host/server/supervisor.ts";
import { keepTlsStage } from "../../core/host/server/tls_stage.ts";
import { upstreamOf } from "../../core/host/server/upstream.ts";
import { UserFiles } from "../../core/host/server/user_files.ts";
import { nextPasswordFile } from "./next_password.ts";
import { archiverOf } from "../../core/host/archiver.ts";
import { type Context, ExitCode } from "../framework/command.ts";
import type { Monitor as HttpPort } from "../../core/host/monitor/http.ts";
import type { Monitored } from "../../core/host/monitor/sources.ts";
import { RedisPort } from "../../core/host/redis/port.ts";
import { temporarySnapshot } from "../../core/host/redis/snapshots.ts";
import { announcePage } from "../process/announce.ts";
import { openMonitor } from "../process/monitor.ts";
import { lossAtStop, redisStopRequest } from "../process/stop.ts";
import { mayBePlain } from "../../core/host/transition.ts";
import { realWorld, type ServerWorld } from "../../core/host/world.ts";
import { howToReach } from "../up/cluster.ts";
import type { Client } from "../../core/client/api.ts";
import { OPERATOR_PASSWORD_NAME } from "../../core/cluster/operator_password.ts";
import { wishIn } from "../../core/frontend/saving/save_points.ts";
import type { SaveWish } from "../../core/frontend/snapshots.ts";
import { DrainedError } from "../../core/membership/member_files.ts";
import type { DataNode } from "../../core/node/data_node.ts";
import { splitAddress } from "../../core/platform/address.ts";
import { known } from "../../core/platform/assert.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import type { Address, Log } from "../../core/platform/ports.ts";
import { tighten } from "../../core/platform/private_files.ts";
import { shellWord } from "../../core/platform/shell_word.ts";
import { stderrLog } from "../../core/platform/system.ts";
import type { Machine } from "../../core/server/machine.ts";
import { type Monitor, Server, type Sources } from "../../core/server/server.ts";
import type { DeclaredUsers } from "../../core/server/users.ts";

export async function runServer(context: Context): Promise<number> {
  const plan = await planOf(context);
  checkRestoreFlags(plan);
  checkSafeguards(plan);
  const users = new UserFiles(plan, nextPasswordFile(plan));
  if (isDaemon(plan)) return await startDaemon(plan);
  const machine = hasPeers(plan.typed)
    ? (await import("./peers.ts")).peerMachine(plan)
    : standaloneMachine(plan);
  const grpcPorts = new GrpcPorts(plan, machine, users.restrictsDefault);
  const shutdown = Promise.withResolvers<SaveWish>();
  const node = (): DataNode => known(server.node, "the node of a server that serves");
  const files = new RedisFiles(plan, () => connectTo(plan, node().address));
  const port = redisPortOf(plan, machine, users, { node, files, shutdown: shutdown.resolve });
  const monitored: Monitored[] = [];
  const monitor = monitorOf(plan, monitored, () => port.isOpen ? [node().address] : []);
  const takeDirectory = async () => {
    updateRecord();
    grpcPorts.keepPassword();
    tighten(plan.directory, stderrLog(plan.config.logLevel, "server"));
    await files.take();
  };
  const server = serverOf(plan, machine, users.declared, { port, monitor, files, takeDirectory });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(holdDirectory(plan));
  await port.checkAddress();
  const updateRecord = claimStore(plan);
  keepTlsStage(plan);
  cleanup.defer(() => files.release());
  openLog(plan);
  cleanup.defer(writePid(plan));
  for (const line of plan.remarks) plan.io.err(line);
  let owesSave = false;
  // This comes after the server's stop, so that it delays no hand-over.
  cleanup.defer(() => owesSave ? files.setDumpAside() : undefined);
  cleanup.defer(() => server.stop());
  cleanup.defer(() => files.stop());
  const supervisor = new Supervisor(plan);
  supervisor.starting();
  cleanup.defer(() => supervisor.stopping());
  const ended = stopRequestOf(plan, shutdown.promise);
  releaseStarter(plan);
  const serving = server.start().then(({ log }) => {
    grpcPorts.usersApplied();
    monitored.push(port.source);
    if (port.isOpen) files.startSaving(known(port.frontEnd, "the front end of an open port"));
    if (plan.hasRedisDefaults && isOpenToAll(plan, users.declared)) {
      plan.io.err(
        "warning: this server has no password, and serves everybody who reaches its port. Set --requirepass",
      );
    }
    plan.io.err(machine.about);
    announceReady(plan, port, node().address, log);
    supervisor.ready();
    return server.failed;
  });
  try {
    const wish = await Promise.race([ended, serving, files.log.failed]);
    const { savePoints } = files;
    // Its peers go on taking writes, so a machine can have no better file than that of SHUTDOWN SAVE.
    const hasLastSave = !machine.isAlone && wish === "saved";
    owesSave = !hasLastSave && savePoints?.savesAtStop(wish) === true;
    // A machine with peers must hand its work over at once.
    if (machine.isAlone && owesSave) {
      supervisor.saving();
      await port.close();
      // Native clients and `kv redis` write through the node's port, from which the save reads.
      await node().endWrites();
      await savePoints?.saveAtStop();
      owesSave = false;
    }
  } catch (error) {
    if (!(error instanceof DrainedError)) throw lossAtStop() ?? error;
    files.stop();
    await server.stop();
    // The process may idle for long, and then be killed.
    if (files.savePoints?.savesAtStop("default")) await files.setDumpAside();
    supervisor.drained();
    await idle(plan, error, ended);
  }
  const loss = lossAtStop();
  if (loss !== undefined) throw loss;
  return ExitCode.done;
}

/** Resolves at a signal or at SHUTDOWN, with what that asks of the RDB file. */
async function stopRequestOf(plan: ServerContext, shutdown: Promise<SaveWish>): Promise<SaveWish> {
  const atSignal = redisStopRequest(plan).then((cause) => {
    const directive = cause === "SIGINT" ? "shutdown-on-sigint" : "shutdown-on-sigterm";
    return { cause, wish: wishIn(plan.parameters.get(directive)) };
  });
  const { cause, wish } = await Promise.race([
    atSignal,
    shutdown.then((wish) => ({ cause: "SHUTDOWN", wish })),
  ]);
  stderrLog(plan.config.logLevel, "server")("info", "shutting down", { cause });
  return wish;
}

/** The parts of the process that the server starts or uses. */
interface HostParts {
  readonly port: RedisPort;
  readonly monitor: Monitor;
  readonly files: RedisFiles;
  readonly takeDirectory: () => Promise<void>;
}

function serverOf(
  plan: ServerContext,
  machine: Machine,
  users: DeclaredUsers,
  { port, monitor, files, takeDirectory }: HostParts,
): Server<ServerWorld> {
  const { config, directory, credentials, conf, places } = plan;
  return new Server<ServerWorld>({
    config,
    directory,
    credentials,
    machine,
    users,
    maxmemory: {
      bytes: places.has("maxmemory") ? conf.maxmemory : undefined,
      policy: places.has("maxmemory-policy") ? conf["maxmemory-policy"] : undefined,
      editedAtMs: lastEditOf(plan, "maxmemory", "maxmemory-policy"),
    },
    announcedAddress: announcedAddress(plan, machine),
    hostMemoryBytes: hostBytes(),
    pod: ownPod(),
    disk: systemDisk,
    worldOf: (name) => realWorld(config, name, credentials, machine.isAlone),
    connect: (node, loader) => connectTo(plan, node, loader),
    tell: (line) => plan.io.err(line),
    takeDirectory,
    port,
    monitor,
    archiverOf: (world) => archiverOf(config, world, directory),
    sources: sourcesOf(plan, machine, files),
    upstream: upstreamOf(plan),
  });
}

async function connectTo(plan: ServerContext, node: Address, loader?: string): Promise<Client> {
  const { connect } = await import("../../core/client/connect.ts");
  return connect(node, { ...clientOptionsOf(plan), loader });
}

function monitorOf(plan: ServerContext, monitored: Monitored[], cluster: () => readonly Address[]): Monitor {
  let port: HttpPort | undefined;
  return {
    async open() {
      const login = { ...plan, barrierAt: (host: string) => barrierAt(plan, host) };
      port = await openMonitor(plan, monitored, cluster, undefined, login);
      announcePage(port, plan.io);
    },
    add: (part) => void monitored.push(part),
    close: async () => await port?.close(),
  };
}

function sourcesOf(plan: ServerContext, { isAlone }: Machine, files: RedisFiles): Sources {
  return {
    checkFounding: namesArchive(plan) ? () => checkFounding(plan) : undefined,
    pendingFile: () => files.pendingFile(isAlone),
    supersedeFiles: (parts) => files.supersede(parts),
    finishRestore: async (...what) => (await import("./restore.ts")).finishRestore(plan, ...what),
  };
}

function isOpenToAll({ conf, config, password }: ServerContext, users: DeclaredUsers): boolean {
  return conf["protected-mode"] === "no" && password === undefined && mayBePlain(config) &&
    !users.logins.isNeeded;
}

/** Returns the hint about the password that kv's own commands need, or "" if they need none or use a certificate. */
function loginHint({ config, credentials, directory }: ServerContext): string {
  if (config.tls !== "off") return "";
  if (!credentials.needsOperator) return credentials.hasPassword ? "  # with KV_REDIS_PASSWORD" : "";
  return `  # with KV_REDIS_PASSWORD=$(cat ${shellWord(`${directory}/${OPERATOR_PASSWORD_NAME}`)})`;
}

function announceReady(plan: ServerContext, port: RedisPort, nodeAddress: Address, log: Log): void {
  const { io, config } = plan;
  io.err(howToReach([nodeAddress], config.tls) + loginHint(plan));
  const address = splitAddress(port.address).port > 0 ? port.address : pathOf(plan, "unixsocket");
  // Test containers and scripts wait for Redis' words.
  log("info", "Ready to accept connections", { address });
  io.out(`ready redis ${address}\n`);
}

/** What the commands of the Redis port use of the rest of the process. */
interface ProcessParts {
  readonly node: () => DataNode;
  readonly files: RedisFiles;
  readonly shutdown: (wish: SaveWish) => void;
}

function redisPortOf(
  plan: ServerContext,
  machine: Machine,
  users: UserFiles,
  parts: ProcessParts,
): RedisPort {
  const { node, files: { progress, dumpFile }, shutdown } = parts;
  const { conf, config, password, credentials, parameters } = plan;
  const { isAlone } = machine;
  const file = confFileIn(plan.args);
  return new RedisPort({
    address: firstAddress(plan),
    config,
    sentinelPort: plan.sentinelPort,
    shardPort: plan.flags.integer("shard-port"),
    hasOthers: !isAlone,
    credentials,
    server: {
      password,
      parameters,
      endpoints: { data: dataEndpoint(plan, machine), cluster: clusterEndpoint(plan, machine) },
      declared: users.declared.logins,
      progress,
      about: {
        process_supervised: new Supervisor(plan).isPresent ? "systemd" : "no",
        config_file: file === undefined ? "" : resolve(file),
      },
      // Without the directive, a machine with peers takes the value of the others.
      events: conf["notify-keyspace-events"] ?? (isAlone ? "" : undefined),
      process: {
        dumpFile,
        changedRows: () => node().changedRows,
        snapshot: (request) => temporarySnapshot(request, plan.directory),
        checkpoint: () => node().storage.checkpoint(),
        shutdown,
        aclFile: users.aclFile,
        confFile: file === undefined ? undefined : new RedisConfFile(resolve(file), users),
      },
      socketsOf: (options, needsLogin) => serverSockets(plan, options, needsLogin),
    },
  });
}
