/** What a server tells about its settings: all of them for `kv config`, and in its status those that must match. */

import type { ServerOptions } from "./session.ts";
import { type Config, shown } from "../platform/config.ts";
import type { Services } from "../platform/ports.ts";
import { SETTING_NAMES, type SettingName, SETTINGS, SHARED_SETTINGS } from "../platform/settings.ts";
import { tlsModeOf } from "../tls/transition.ts";
import { admin } from "../rpc/messages.ts";
import type { ServerSettings, StatusReply } from "../../proto/gen/kv/v1/kv.ts";

type Reporter = Pick<ServerOptions, "config" | "world" | "sharedSecret">;
/** The command whose settings a server reads. A standby reads those of `data`. */
export type SettingsCommand = "master" | "data" | "server";

/** The settings for a status, which servers ask for several times a second, by the configuration and command. */
const SHARED = new WeakMap<Config, Map<SettingsCommand, ServerSettings>>();

export function bindSettings(services: Services, { config }: Reporter, command: SettingsCommand): void {
  services.unary(admin.settings, () => valuesOf(config, command, SETTING_NAMES));
}

/** Returns the fields of a server's status that follow from its settings. */
export function settingsStatus(
  { config, world, sharedSecret }: Reporter,
  command: SettingsCommand,
): Pick<StatusReply, "tls" | "sharedSettings" | "leftOpen"> {
  const byCommand = SHARED.get(config) ?? new Map<SettingsCommand, ServerSettings>();
  const sharedSettings = byCommand.get(command) ?? valuesOf(config, command, SHARED_SETTINGS);
  SHARED.set(config, byCommand.set(command, sharedSettings));
  return { tls: tlsModeOf(world.certificates), sharedSettings, leftOpen: sharedSecret?.leftOpen };
}

/** Returns the values of those settings that the command reads. No setting holds a secret: at most it names its file. */
function valuesOf(config: Config, command: SettingsCommand, names: readonly SettingName[]): ServerSettings {
  const read = names.filter((name) => SETTINGS[name].commands.includes(command));
  return { values: read.map((name) => ({ name, value: shown(config[name]) })) };
}
