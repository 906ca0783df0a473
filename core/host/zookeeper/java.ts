/** Finds the installed Java and ZooKeeper. */

import { existsSync } from "@std/fs";
import { dirname } from "node:path";

const INSTALL = "apt-get install default-jre-headless zookeeper";

/**
 * The directory in which Debian's packages put their jars. The manifest of zookeeper.jar names all others that it
 * needs.
 */
const DEBIAN_JARS = "/usr/share/java";

/** The jars that ZooKeeper needs for TLS. The Netty jar that Debian's manifest names lacks some of them. */
const ENCRYPTION_JARS = [
  ...["buffer", "codec", "common", "handler", "resolver", "transport"],
  ...["transport-native-epoll", "transport-native-unix-common"],
].map((part) => `netty-${part}`);

/**
 * The variables whose options Java adds to its command line. A host sets them for its other programs, and Java refuses
 * some of them beside kv's own options.
 */
export const OPTION_VARIABLES = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"];

/** The command that starts a server. */
export interface JavaCommand {
  readonly java: string;
  /** Java's arguments, up to but without the path of the configuration file. */
  readonly args: readonly string[];
  /** Where Java finds ZooKeeper's classes, for its tools too. */
  readonly classPath: string;
  /** A command that runs the server elsewhere, such as in a network namespace. */
  readonly enter?: readonly string[];
}

/** The error for a missing Java or ZooKeeper. Its message says how to install it. */
export class MissingError extends Error {
  override name = "MissingError";
}

/** Finds Java and ZooKeeper, or throws {@link MissingError}. */
export async function javaCommand(logDirectory: string): Promise<JavaCommand> {
  const home = Deno.env.get("JAVA_HOME");
  const java = home ? `${home}/bin/java` : "java";
  await expectRuns(java);
  const classPath = classPathOf(Deno.env.get("ZOOKEEPER_HOME"));
  return {
    java,
    classPath,
    args: [
      // The tree is small. The heap mostly holds the latest transactions, which `zookeeper_history.ts` bounds.
      "-Xms64m",
      "-Xmx256m",
      "-Xshare:auto",
      "-XX:TieredStopAtLevel=1",
      "-XX:+UseSerialGC",
      // Java would sample its own counters 20 times a second.
      "-XX:-UsePerfData",
      // Elections retry within 2 s: by default a server waits up to a minute for its peers.
      "-Dzookeeper.fastleader.maxNotificationInterval=2000",
      "-Dzookeeper.cnxTimeout=2000",
      "-Dzookeeper.preAllocSize=4096",
      // Only a snapshot lets the log before it be purged. By default, one is taken after gigabytes.
      "-Dzookeeper.snapSizeLimitInKb=32768",
      `-Dzookeeper.log.dir=${logDirectory}`,
      "-cp",
      classPath,
      "org.apache.zookeeper.server.quorum.QuorumPeerMain",
    ],
  };
}

/**
 * Returns the arguments that run a server with this configuration file, and writes Java's own settings beside that file.
 *
 * These turn off Java's cache of names. It would keep a peer's former address for 30 s, and a failed lookup for 10 s, after
 * the name server has the new one. A system property does not suffice, since the JDK's file `java.security` overrides it.
 */
export function serverArguments({ args }: JavaCommand, configurationPath: string): string[] {
  const path = `${dirname(configurationPath)}/java.security`;
  Deno.writeTextFileSync(path, "networkaddress.cache.ttl=0\nnetworkaddress.cache.negative.ttl=0\n", {
    mode: 0o600,
  });
  return [`-Djava.security.properties=${path}`, ...args, configurationPath];
}

async function expectRuns(java: string): Promise<void> {
  try {
    const env = Object.fromEntries(OPTION_VARIABLES.map((name) => [name, ""]));
    const command = new Deno.Command(java, { args: ["-version"], env, stdout: "null", stderr: "null" });
    const { success } = await command.output();
    if (success) return;
  } catch {
    // Not there, or not a program.
  }
  throw new MissingError(
    `ZooKeeper needs Java, and "${java}" does not run. Debian, Ubuntu: ${INSTALL}. ` +
      "Elsewhere: install Java 11 or later, and set JAVA_HOME if java is not on the PATH.",
  );
}

function classPathOf(home: string | undefined): string {
  if (home) {
    if (existsSync(`${home}/lib`)) return `${home}/conf:${home}/lib/*`;
    throw new MissingError(
      `ZOOKEEPER_HOME is "${home}", which has no directory "lib": name an unpacked release.`,
    );
  }
  if (existsSync(`${DEBIAN_JARS}/zookeeper.jar`)) {
    return ["zookeeper", "slf4j-simple", ...ENCRYPTION_JARS].map((name) => `${DEBIAN_JARS}/${name}.jar`).join(
      ":",
    );
  }
  throw new MissingError(
    "ZooKeeper is not installed. Debian, Ubuntu: apt-get install zookeeper. " +
      "Elsewhere: unpack a release of ZooKeeper 3.8 and name its directory in ZOOKEEPER_HOME.",
  );
}
