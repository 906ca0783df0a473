/** All that `kv server` has been told, from directives, flags and settings. */

import { resolve } from "node:path";
import { confOf, type ReadConf } from "./conf.ts";
import { readDirectives } from "./conf_syntax.ts";
import type { Context } from "../framework/command.ts";
import { ignoringOutputErrors } from "../framework/io.ts";
import { LOG_LEVELS } from "../redis/log_level.ts";
import { ParameterStore } from "../../core/frontend/config/store.ts";
import type { Conf, ParameterName } from "../../core/frontend/parameters.ts";
import { settingFlags } from "../../core/platform/config.ts";
import { KvError } from "../../core/platform/errors.ts";
import { passwordOfEnvironment } from "../../core/platform/password.ts";

export interface Plan extends Context, ReadConf {
  /** kv's own, within `dir`. That may have Redis' files, or be a project's directory. */
  readonly directory: string;
  readonly password: string | undefined;
  /** It begins with the values of `conf`, and CONFIG SET changes it. */
  readonly parameters: ParameterStore;
}

/** @throws KvError `invalid` */
export async function planOf(context: Context): Promise<Plan> {
  const { args, io, config, typed, commands } = context;
  const flags = [...(await commands.load("server")).flags.map(({ name }) => name), ...settingFlags("server")];
  const read = confOf(await readDirectives(args, io), flags);
  const { conf, places } = read;
  const minInSync = Math.max(config.minInSync, conf["min-replicas-to-write"] + 1);
  const logLevel = places.has("loglevel") && !("log-level" in typed)
    ? LOG_LEVELS[conf.loglevel]
    : config.logLevel;
  const parameters = new ParameterStore(read.given);
  parameters.assume({ dir: resolve(".") });
  return {
    ...context,
    ...read,
    io: ignoringOutputErrors(io),
    config: { ...config, logLevel, minInSync, copies: Math.max(config.copies, minInSync) },
    directory: resolve(conf.dir, "kv-server"),
    password: conf.requirepass || passwordOfEnvironment(),
    parameters,
  };
}

/** The directives, with what CONFIG SET has changed since. */
export function presentConf({ conf, parameters }: Plan): Conf {
  return { ...conf, ...parameters.given };
}

/** As in Redis, a relative path starts at `dir`. Undefined if the directive is empty. */
export function pathOf({ conf }: Pick<ReadConf, "conf">, name: ParameterName): string | undefined {
  return conf[name] === "" ? undefined : resolve(conf.dir, `${conf[name]}`);
}

/** An error that names the directive and its place. */
export function wrongDirective({ places }: ReadConf, name: ParameterName, problem: string): KvError {
  return new KvError("invalid", `${places.has(name) ? `${places.get(name)}: ` : ""}${name}: ${problem}`);
}
