/** The directives that a replay needs of its source. Renamed commands are secrets, so they come in a file. */

import type { Conf } from "../../frontend/config/parameters.ts";
import type { SourceConf } from "../../remote/endpoint.ts";
import { bloomDefaultsIn } from "../../remote/replicaof/bloom_defaults.ts";
import { streamWindowIn } from "../../remote/replicaof/stream_defaults.ts";
import { type Directive, directivesInFile } from "./syntax.ts";
import { renamesOf } from "../../frontend/renames.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import type { Renames } from "../../../proto/gen/kv/v1/redis.ts";

/** Reads the redis.conf that `--source-conf` names, with its includes. Throws KvError `invalid`. */
export function sourceConfIn(path: string | undefined): SourceConf {
  if (path === undefined) return {};
  const directives = directivesInFile(path);
  const lines = directives.map(({ name, values }) => [name, ...values]);
  return {
    renames: renamesIn(path, directives.filter(({ name }) => name === "rename-command")),
    bloomDefaults: bloomDefaultsIn(lines),
    streamWindow: streamWindowIn(lines),
  };
}

/** Takes the directives from a server's own, which are those of the Redis that it replaces. */
export function sourceConfOf(conf: Conf): SourceConf {
  const parameters = (["bf-error-rate", "bf-initial-size", "bf-expansion-factor"] as const).map((
    name,
  ) => [name, String(conf[name])]);
  return {
    renames: renamesOf(conf["rename-command"]),
    bloomDefaults: bloomDefaultsIn(parameters),
    streamWindow: { seconds: conf["stream-idmp-duration"], count: conf["stream-idmp-maxsize"] },
  };
}

function renamesIn(path: string, directives: readonly Directive[]): Renames | undefined {
  const pairs = directives.map(({ values, place }): [string, string] => {
    if (values.length === 2) return [values[0]!, values[1]!];
    throw new KvError("invalid", `${place}: rename-command takes a command and its new name`);
  });
  try {
    return renamesOf(pairs);
  } catch (cause) {
    throw new KvError("invalid", `${path}: rename-command: ${messageOf(cause)}`, {}, { cause });
  }
}
