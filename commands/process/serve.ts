/** The life of a master or node that has a process of its own: from its options to its exit code. */

import { type Context, ExitCode, exitCodeOf } from "../framework/command.ts";
import type { LocalServer } from "../../core/host/monitor/sources.ts";
import { listenAddress } from "../../core/platform/address.ts";
import type { SecretPlace } from "../../core/host/separate_login.ts";
import type { Cancel } from "../../core/platform/ports.ts";
import { realWorld } from "../../core/host/world.ts";
import { serverAddress } from "./address.ts";
import { announcePage } from "./announce.ts";
import { loginOf, openMonitor } from "./monitor.ts";
import { lossAtStop, stopRequest } from "./stop.ts";

type ProcessOptions = Awaited<ReturnType<typeof serverOptions>>;

/** The options that masters and nodes share, with the real ports. */
export async function serverOptions({ flags, config }: Context, name: string) {
  const { masterDirectory, separateCredentials, separateZookeeper } = await import(
    "../../core/host/separate_login.ts"
  );
  const address = serverAddress(flags.required("addr"), flags, config, name === "master" ? undefined : 0);
  const text = flags.text("advertise");
  const advertised = text === undefined
    ? undefined
    : listenAddress(text, { defaultPort: 0, isEncrypted: config.tls !== "off" });
  const place: SecretPlace = {
    directory: flags.text("data") ?? masterDirectory(config, advertised ?? address),
    isNode: name !== "master",
  };
  const credentials = separateCredentials(config, place);
  const world = await realWorld(config, name, credentials);
  const { coordinator: unmigrated, sharedSecret } = await separateZookeeper(
    config,
    world,
    credentials,
    place,
  );
  const { withMigratedRing } = await import("../../core/upgrade/ring.ts");
  const coordinator = withMigratedRing(unmigrated, config.root, world.log);
  const rotateSecret = sharedSecret && (() => sharedSecret.rotate());
  return {
    world,
    coordinator,
    unmigrated,
    config,
    address,
    advertised,
    credentials,
    sharedSecret,
    rotateSecret,
  };
}

/** The common part of `Master` and `DataNode`. */
export interface Server extends LocalServer {
  /** False while a node recovers its data, which can take any time. */
  readonly hasListened: boolean;
  /** Resolves when the server has stopped, with the reason if that was not requested. */
  readonly stopped: Promise<Error | undefined>;
  stop(): Promise<void>;
}

/**
 * Runs the server until a signal, or until it ends by itself. Supervisors and reboots send signals too, so a signal never
 * removes data. `start` starts the server, and adds what must end before the server does.
 * Resolves with the exit code, rejects when the server cannot start.
 */
export async function serve(
  server: Server,
  context: Context,
  { world: { certificates }, credentials, sharedSecret }: ProcessOptions,
  start: (tasks: Cancel[]) => Promise<void>,
): Promise<number> {
  const { io } = context;
  const signal = stopRequest(context);
  const cluster = () => server.hasListened ? [server.address] : [];
  const login = loginOf(context.config, credentials);
  const monitor = await openMonitor(context, [server], cluster, certificates, login);
  announcePage(monitor, io);
  sharedSecret?.start();
  const tasks: Cancel[] = [];
  const running = start(tasks).then(() => server.stopped);
  // The race rejects if the start fails, but not if it fails because a signal came first.
  const ended = await Promise.race([signal, running]);
  running.catch(() => {});
  const error = typeof ended === "string" ? lossAtStop() : ended;
  for (const cancel of tasks) cancel();
  await server.stop();
  await sharedSecret?.stop();
  await monitor?.close();
  if (error === undefined) return ExitCode.done;
  io.err(`kv: ${error.message}`);
  return exitCodeOf(error);
}
