/** What each user does at a front end. */

import type { Metric } from "../../platform/metrics.ts";

/** The most users with a label of their own. Those who come later share the label {@link OTHERS}. */
export const LABELLED_USERS_MAX = 200;
/** No user has this name, since it has a space. */
const OTHERS = "other users";

export class UserCounters {
  commands = 0;
  inputBytes = 0;
  outputBytes = 0;
  denials = 0;
}

export class UserStats {
  readonly #byLabel = new Map<string, UserCounters>();

  of(user: string): UserCounters {
    const own = this.#byLabel.get(user);
    if (own !== undefined) return own;
    const label = this.#byLabel.size < LABELLED_USERS_MAX ? user : OTHERS;
    return this.#byLabel.get(label) ?? this.#byLabel.set(label, new UserCounters()).get(label)!;
  }

  metrics(): Metric[] {
    const metric = (name: string, help: string, field: keyof UserCounters): Metric => (
      {
        name,
        kind: "counter",
        help,
        values: [...this.#byLabel].map(([user, each]) => [{ user }, each[field]]),
      }
    );
    return [
      metric("kv_redis_user_commands_total", "Redis commands of a user that have completed.", "commands"),
      metric("kv_redis_user_received_bytes_total", "Bytes from a user's Redis clients.", "inputBytes"),
      metric("kv_redis_user_sent_bytes_total", "Bytes to a user's Redis clients.", "outputBytes"),
      metric("kv_redis_user_denials_total", "Commands, keys and channels that a user was denied.", "denials"),
    ];
  }
}
