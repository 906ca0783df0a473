/**
 * Deletes the old snapshots and logs of a ZooKeeper server that kv starts. Each change of the ring adds the whole ring
 * to the log, which can be gigabytes in an hour, and ZooKeeper's own purge runs once an hour at most.
 */

import { dirname } from "node:path";
import { type JavaCommand, OPTION_VARIABLES, serverArguments } from "./java.ts";

const CHECK_PERIOD_SECONDS = 5;
/** The number of snapshots that a purge keeps. ZooKeeper's tool allows no fewer. */
const SNAPSHOTS_KEPT = 3;
/** The number of snapshots at which a purge runs. It does not run earlier, because it starts a Java process. */
const SNAPSHOTS_MAX = 6;

/**
 * A shell loop that purges while the server runs. ZooKeeper does not fsync its snapshots, so the loop does that before
 * it deletes the logs that they replace.
 */
const PURGE_LOOP = `while sleep ${CHECK_PERIOD_SECONDS} && kill -0 "$SERVER" && [ -d "$DATA" ]; do
  set -- "$DATA"/version-2/snapshot.*
  [ $# -ge ${SNAPSHOTS_MAX} ] && sync "$@" &&
    "$JAVA" -Xmx32m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData \\
      org.apache.zookeeper.server.PurgeTxnLog "$DATA" -n ${SNAPSHOTS_KEPT}
done`;

/**
 * A shell script that starts {@link PURGE_LOOP} in the background, and then runs ZooKeeper by `exec`, so that ZooKeeper
 * has the script's process ID.
 */
const LAUNCHER = `unset ${OPTION_VARIABLES.join(" ")}
SERVER=$$ DATA=$2 JAVA=$3 CLASSPATH=$4 LC_ALL=C.UTF-8 /bin/sh -c "$1" </dev/null >/dev/null 2>&1 &
shift 4
exec "$@"`;

/** The program and the arguments that run a server with this configuration file, and purge its directory meanwhile. */
export function purgingServer(command: JavaCommand, path: string): string[] {
  const { java, classPath, enter = [] } = command;
  const loop = [PURGE_LOOP, `${dirname(path)}/data`, java, classPath];
  return ["/bin/sh", "-c", LAUNCHER, "zookeeper", ...loop, ...enter, java, ...serverArguments(command, path)];
}
