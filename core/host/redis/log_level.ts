/** Redis' parameter `loglevel`, which stands for kv's setting `logLevel`. */

import type { ParameterStore } from "../../frontend/config/store.ts";
import type { LogLevel } from "../../platform/ports.ts";
import { overrideLogLevel, setLogFormat } from "../../platform/system.ts";

export const LOG_LEVELS = {
  debug: "debug",
  verbose: "info",
  notice: "info",
  warning: "warn",
  nothing: "error",
} as const;

const REDIS_NAMES = { debug: "debug", info: "notice", warn: "warning", error: "nothing" } as const;

/**
 * Ties Redis' `loglevel` to the process's logs. CONFIG GET shows the level that the process began with, and CONFIG SET
 * changes it for all its logs, as it does `log-format`.
 */
export function followLogLevel(parameters: ParameterStore, initial: LogLevel): void {
  parameters.assume({ loglevel: REDIS_NAMES[initial] });
  parameters.onChange(({ loglevel, "log-format": format }) => {
    if (format !== undefined) setLogFormat(format);
    if (loglevel !== undefined) overrideLogLevel(LOG_LEVELS[loglevel]);
  });
}
