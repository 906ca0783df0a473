/** The parameters of CONFIG that concern ACL. */

import type { AclSettings } from "../accounts.ts";
import type { ClientSession } from "../session.ts";

export const LOG_LENGTH = 128;
export const LOG_LENGTH_MAX = 100_000;

/** Why CONFIG SET refuses a value; undefined if it takes it. */
export const ACL_FAULTS: ReadonlyMap<string, (value: string) => string | undefined> = new Map(Object.entries({
  "requirepass": () => undefined,
  "acllog-max-len": (value: string) =>
    /^\d+$/.test(value) && +value <= LOG_LENGTH_MAX
      ? undefined
      : `argument must be between 0 and ${LOG_LENGTH_MAX} inclusive`,
  "acl-pubsub-default": (value: string) =>
    /^(all|reset)channels$/i.test(value)
      ? undefined
      : "argument(s) must be one of the following: allchannels, resetchannels",
}));

class DefaultSettings implements AclSettings {
  opensChannels = false;
  logLength = LOG_LENGTH;
}

export function aclSettingsOf(session: ClientSession): AclSettings {
  return session.server.process.acl ?? session.shared(DefaultSettings);
}

/** For CONFIG GET, which shows no password. */
export function aclParameters(session: ClientSession): Record<string, string> {
  const { opensChannels, logLength } = aclSettingsOf(session);
  return {
    "acllog-max-len": String(logLength),
    "acl-pubsub-default": opensChannels ? "allchannels" : "resetchannels",
    ...session.server.accounts.anonymous && { requirepass: "" },
  };
}
