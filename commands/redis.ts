/** `kv redis`: a Redis front end in a process of its own. */

import {
  clientFlags,
  type Command,
  ExitCode,
  flag,
  httpFlag,
  insecureFlag,
  serverFlags,
} from "./framework/command.ts";
import { ignoringOutputErrors } from "./framework/io.ts";
import { REDIS_PORT, redisAddress } from "./redis/address.ts";
import { directiveFlags, sentinelPortFlag } from "./redis/flags.ts";
import { announcePage } from "./process/announce.ts";
import { openMonitor } from "./process/monitor.ts";
import { redisStopRequest } from "./process/stop.ts";
import { clusterAddresses } from "../core/platform/address.ts";

export const redisCommand: Command = {
  summary: "serve Redis clients",
  usage: "redis [flags]",
  description:
    `Speaks Redis' protocol for all keys of a cluster. Run it beside an application, and give that its
address. It prints "ready redis ADDR" when it listens. It keeps no data, and SIGINT or SIGTERM
stops it after the commands in flight.
With --tls the port speaks TLS, and clients send the token of a user as their password. Without it,
the environment variable KV_REDIS_PASSWORD can set a password, which guards --http too.`,
  examples: [
    "kv redis --listen :6379 --addr :9666",
    "kv redis --addr db1,db2 --tls certs/node --listen 0.0.0.0:6379",
    "kv redis --addr db1,db2 --tls certs/app --plain",
  ],
  flags: [
    flag(
      "listen ADDR",
      "the address for Redis clients; :6379 is port 6379 of this machine, HOST: takes a free port",
      {
        default: `:${REDIS_PORT}`,
      },
    ),
    ...clientFlags,
    flag(
      "plain",
      "no TLS between Redis clients and this process; then the directory of --tls needs only ca.crt",
    ),
    sentinelPortFlag,
    flag(
      "shard-port PORTS",
      "after a move: serve cluster clients at the shard ports of the former server, such as 7000-7005",
    ),
    ...directiveFlags,
    httpFlag,
    insecureFlag,
    ...serverFlags.filter(({ name }) => name === "end-with-stdin"),
  ],
  async run(context) {
    const { flags, config, io } = context;
    const hasTls = config.tls !== "off";
    const isPlain = flags.boolean("plain");
    const address = redisAddress(
      flags.required("listen"),
      flags,
      isPlain ? { ...config, tls: "off" } : config,
    );
    const servers = clusterAddresses(flags.text("addr"), hasTls);
    const { RedisPort } = await import("../core/host/redis/port.ts");
    const { directivesOf } = await import("./redis/flag_directives.ts");
    const { formerPortsOf } = await import("../core/host/redis/shard_ports.ts");
    const { orIpv4 } = await import("../core/rpc/port_trial.ts");
    const formerPorts = formerPortsOf(flags.text("shard-port"), address);
    const sentinelPort = flags.integer(sentinelPortFlag.name);
    const port = new RedisPort({
      address: orIpv4(address),
      config,
      isPlain,
      sentinelPort,
      formerPorts,
      directives: directivesOf(flags),
    });
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(() => port.close());
    const stop = redisStopRequest(context);
    await port.open(servers);
    const monitor = await openMonitor(context, [port.source], () => servers, port.certificates);
    cleanup.defer(async () => await monitor?.close());
    announcePage(monitor, io);
    ignoringOutputErrors(io).out(`ready redis ${port.address}\n`);
    await stop;
    return ExitCode.done;
  },
};
