/** The parameters that shape new Bloom filters and streams, in the form in which units carry them to the owners. */

import type { ParameterStore } from "./store.ts";
import { TYPE_DEFAULTS } from "../../keyspace/redis/type_defaults.ts";
import type { TypeDefaults } from "../../../proto/gen/kv/v1/redis.ts";

/** Returns undefined if all of them are at their defaults, so that most units carry nothing. */
export function typeDefaultsOf(parameters: ParameterStore): TypeDefaults | undefined {
  const defaults: TypeDefaults = {
    bloomErrorRate: parameters.get("bf-error-rate"),
    bloomCapacity: parameters.get("bf-initial-size"),
    bloomExpansion: parameters.get("bf-expansion-factor"),
    idmpSeconds: parameters.get("stream-idmp-duration"),
    idmpCount: parameters.get("stream-idmp-maxsize"),
  };
  const names = Object.keys(defaults) as (keyof TypeDefaults)[];
  return names.every((name) => defaults[name] === TYPE_DEFAULTS[name]) ? undefined : defaults;
}
