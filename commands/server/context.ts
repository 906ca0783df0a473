/** Builds the plan of `kv server` from its directives, flags and settings. */

import { resolve } from "node:path";
import { databasesFor } from "../../core/ring/databases.ts";
import { redisBacklog } from "../../core/rpc/listening.ts";
import { Credentials } from "../../core/cluster/credentials.ts";
import { readOperatorPassword } from "../../core/cluster/operator_password.ts";
import { SECRET_BYTES } from "../../core/cluster/secrets.ts";
import { ParameterStore } from "../../core/frontend/config/store.ts";
import type { Conf } from "../../core/frontend/config/parameters.ts";
import { renamesOf } from "../../core/frontend/renames.ts";
import { MemberFiles } from "../../core/membership/member_files.ts";
import { namedZone, settingFlags } from "../../core/platform/config.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { messageOf, quietly } from "../../core/platform/errors.ts";
import { passwordOfEnvironment } from "../../core/platform/password.ts";
import { systemRandom } from "../../core/platform/system.ts";
import type { Context } from "../framework/command.ts";
import { ignoringOutputErrors } from "../framework/io.ts";
import { LOG_LEVELS } from "../../core/host/redis/log_level.ts";
import { confOf, type ReadConf } from "../../core/host/conf/conf.ts";
import { readDirectives } from "./arguments.ts";
import { hasPeers } from "../../core/host/server/machine.ts";
import { instanceOf, storeOf } from "../../core/host/server/store.ts";
import { withPasswordFiles } from "../../core/host/conf/user_passwords.ts";
import { type Plan, wrongDirective } from "../../core/host/server/plan.ts";
import { remarkLine, setLogFormat } from "../../core/platform/system.ts";

/** The command's context, with the plan. */
export type ServerContext = Context & Plan;

/** Builds the plan from the directives, flags and settings. Throws KvError `invalid` if any is wrong. */
export async function planOf(context: Context): Promise<ServerContext> {
  const { args, io, config, typed, commands } = context;
  const flags = [...(await commands.load("server")).flags.map(({ name }) => name), ...settingFlags("server")];
  const input: Uint8Array[] = [];
  async function* stdin() {
    for await (const piece of io.stdin()) {
      input.push(piece.slice());
      yield piece;
    }
  }
  const directives = await readDirectives(args, { stdin });
  const read = confOf(directives, flags);
  const hasRedisDefaults = context.flags.boolean("redis-defaults");
  const defaults: Partial<Conf> = {
    "tcp-backlog": redisBacklog(),
    "search-approximate": config.searchApproximate,
    "reads": config.reads,
  };
  const { given, remarks } = overriddenBySettings(read, context);
  const conf = { ...read.conf, ...defaults, ...given };
  const { places } = read;
  // Peers are three or more from their first write on, and a standalone server stays alone.
  const byLayout = hasPeers(typed) ? 2 : 1;
  const configured = config.minInSync === "auto" ? byLayout : config.minInSync;
  const minInSync = Math.max(configured, conf["min-replicas-to-write"] + 1);
  const logLevel = places.has("loglevel") && !("log-level" in typed)
    ? LOG_LEVELS[conf.loglevel]
    : config.logLevel;
  try {
    renamesOf(conf["rename-command"]);
  } catch (error) {
    throw wrongDirective(read, "rename-command", messageOf(error));
  }
  setLogFormat(conf["log-format"]);
  const parameters = new ParameterStore(given);
  parameters.assume({ ...defaults, dir: resolve(".") });
  const instance = instanceOf(conf, directives);
  const directory = storeOf(conf.dir, instance);
  const password = conf.requirepass || passwordOfEnvironment();
  return {
    ...context,
    ...read,
    conf,
    remarks,
    users: withPasswordFiles(read.users, context.flags.text("user-passwords")),
    hasRedisDefaults,
    sentinelPort: context.flags.integer("sentinel-port") ?? (hasRedisDefaults ? 0 : undefined),
    io: ignoringOutputErrors({ ...io, err: (line) => io.err(remarkLine(line)) }),
    config: {
      ...config,
      logLevel,
      minInSync,
      searchApproximate: conf["search-approximate"],
      reads: conf.reads,
      databases: databasesFor(Math.max(config.databases, conf.databases)),
      copies: Math.max(config.copies, minInSync),
    },
    instance,
    directory,
    password,
    credentials: credentialsOf(context, password, directory),
    input,
    parameters,
  };
}

/**
 * Returns the given directives and the remarks on them, after kv's own settings have overridden some. A setting's flag
 * overrides the directive of the same name, and a named `zone` overrides `availability-zone`.
 */
function overriddenBySettings(
  read: ReadConf,
  { config, typed }: Context,
): Pick<ReadConf, "given" | "remarks"> {
  const given = { ...read.given };
  if ("search-approximate" in typed) given["search-approximate"] = config.searchApproximate;
  if ("reads" in typed) given.reads = config.reads;
  const zone = namedZone(config);
  if (zone === undefined || (given["availability-zone"] ?? zone) === zone) {
    return { given, remarks: read.remarks };
  }
  const place = read.places.get("availability-zone");
  const warning =
    `warning: ${place}: availability-zone: kv announces ${zone} instead, which the setting zone names`;
  return { given: { ...given, "availability-zone": zone }, remarks: [...read.remarks, warning] };
}

/**
 * Creates the server's credentials. A standalone server keeps its secret through restarts, unless it has shared that
 * secret with other machines.
 */
function credentialsOf(
  { config, typed }: Context,
  password: string | undefined,
  directory: string,
): Credentials {
  const hasTls = config.tls !== "off";
  const saved = quietly(() => readOperatorPassword(systemDisk, directory));
  if (hasPeers(typed)) return new Credentials(password, hasTls, undefined, saved);
  const wasShared = saved !== undefined && new MemberFiles(systemDisk, directory).isMember();
  const own = wasShared ? undefined : saved;
  return new Credentials(password, hasTls, own ?? systemRandom.bytes(SECRET_BYTES).toHex());
}
