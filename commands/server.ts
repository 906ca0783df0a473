/** `kv server`: in the place of redis-server, on one machine or on several. Its parts are in `server/`. */

import { cfgFlag, type Command, ExitCode, flag, httpFlag, serverFlags } from "./framework/command.ts";
import { sentinelPortFlag, shardPortFlag } from "./redis/flags.ts";
import { hasPeers } from "../core/host/server/machine.ts";
import { REDIS_VERSION } from "../core/keyspace/redis/version.ts";
import { SINGLE_SLOT } from "../core/platform/limits.ts";
import { VERSION } from "../core/platform/version.ts";

export const serverCommand: Command = {
  summary: "run in the place of redis-server, on one machine or three",
  usage: "server [redis.conf] [--DIRECTIVE VALUE...] [flags]",
  description:
    `Takes the file and the directives of redis-server, such as --port, --bind, --dir and --requirepass.
It prints "ready redis ADDRESS", and runs until a signal or SHUTDOWN. Its data is in DIR/kv-server,
and a new server first loads DIR/dump.rdb, which it then keeps fresh. Without a password
(--requirepass, or the variable KV_REDIS_PASSWORD), it serves only its own machine.

Alone it keeps one copy of the data. With --peers, three machines have one each, a write needs two
of them, and any one may fail. They need Java, and --tls with the directory that kv cert node makes.`,
  examples: [
    "kv server",
    "kv server /etc/redis/redis.conf --port 6380",
    "kv server --bind 10.0.0.1 --peers 10.0.0.1,10.0.0.2,10.0.0.3 --tls certs/node --sentinel-port 26379",
  ],
  arity: [0, Infinity],
  takesDirectives: true,
  flags: [
    flag(
      "peers HOSTS",
      "all machines, this one included, separated by commas; HOST:PORT if their Redis ports differ",
    ),
    flag("advertise HOST", "this machine's name in --peers, if --bind does not have it, as in a container"),
    sentinelPortFlag,
    shardPortFlag,
    flag(
      "addr ADDR",
      "of a standalone server: the address for kv's own commands and client (default :9666 beside port 6379)",
      { isRare: true },
    ),
    flag(
      "restore-from URL",
      "a cluster that is founded without data first loads this archive, as of --at MOMENT",
    ),
    flag("at MOMENT", 'with --restore-from: a time such as "10m ago", a mark or a cut (default: latest)', {
      isRare: true,
    }),
    flag("restore-key FILE", "the keys of that archive, or off (default: those of --archive-key)", {
      isRare: true,
    }),
    flag(
      "user-passwords DIR",
      "the passwords of the users of --user, each in a file that has the user's name",
      {
        isRare: true,
      },
    ),
    httpFlag,
    flag("foreground", "stay in the foreground, even with the directive daemonize", { isRare: true }),
    flag("version", "print the versions of Redis and kv, as redis-server -v does", { isRare: true }),
    flag("insecure", "allow connections between machines without TLS, and clients without a password"),
    flag(
      "open-own-ports",
      "let the gRPC ports and the console admit callers whom bind, port 0 or client certificates keep out",
      { isRare: true },
    ),
    flag(
      "redis-defaults",
      "stand in for Redis in its container image: the default of --sentinel-port is 0",
      { isRare: true },
    ),
    { ...cfgFlag, isRare: true },
    ...serverFlags.filter(({ name }) => name === "end-with-stdin"),
  ],
  defaults: (typed) => ({ msn: SINGLE_SLOT, ...!hasPeers(typed) && { copies: 1 } }),
  async run(context) {
    if (!context.flags.boolean("version")) return await (await import("./server/run.ts")).runServer(context);
    // Test harnesses take the number behind " v=".
    context.io.out(
      `Redis server v=${REDIS_VERSION} sha=00000000:0 malloc=v8 bits=64 build=0 kv=${VERSION}\n`,
    );
    return ExitCode.done;
  },
};
