/** Tells the cluster which password this machine is configured with. The ring then decides which ones are valid. */

import { type ServerParts, withClient } from "./parts.ts";
import { unrememberedRevocation } from "../acl/login_change.ts";
import { withConfigured } from "../acl/passwords.ts";
import { editing } from "../acl/users.ts";
import type { Cancel } from "../platform/ports.ts";
import type { Ring } from "../ring/ring.ts";
import { Trouble } from "../platform/troubles.ts";
import type { ConfiguredPassword } from "../../proto/gen/kv/v1/admin.ts";

const POLL_MS = 1000;

/** Whether this machine must announce its `requirepass` to the master, because that would change the ring. */
export function needsAnnouncement(ring: Ring, configured: ConfiguredPassword): boolean {
  return withConfigured(ring, configured) !== ring;
}

/** What the announcer needs of its process. `node` may be any part that has a ring. */
export interface AnnouncerParts extends Pick<ServerParts, "clock" | "log" | "isAlone" | "connect"> {
  readonly node: { readonly ring: Ring | undefined };
}

/**
 * Announces the machine's password whenever the ring lacks it: after an upgrade, or after `default` has been set to
 * `nopass`. That also ends a former password whose last machine has left the cluster.
 */
export class PasswordAnnouncer {
  /** The last ring that needed no announcement. */
  #settled: Ring | undefined;
  #isSending = false;
  readonly #trouble: Trouble;
  readonly #revoked: Trouble;

  /** Creates the announcer. `announced` is called when the cluster has taken a changed setting. */
  constructor(
    private readonly parts: AnnouncerParts,
    private configured: ConfiguredPassword,
    private readonly announced: () => Promise<void>,
  ) {
    this.#trouble = new Trouble(parts, "password");
    this.#revoked = new Trouble(parts, "revoked-password");
  }

  start(): Cancel {
    this.#warnIfRevoked();
    this.#check();
    return this.parts.clock.every(POLL_MS, () => {
      if (this.#revoked.lasting !== undefined) this.#warnIfRevoked();
      this.#check();
    });
  }

  #check(): void {
    const { ring } = this.parts.node;
    if (ring === undefined || ring === this.#settled || this.#isSending) return;
    // That a server has no password matters only to machines that join later.
    const hasNothingToSay = this.parts.isAlone && this.configured.password === undefined &&
      ring.passwords === undefined;
    const hasNews = needsAnnouncement(ring, this.configured) ||
      unrememberedRevocation(ring, this.configured) !== undefined;
    if (hasNothingToSay || !hasNews) {
      this.#settled = ring;
      this.#trouble.resolve();
      return;
    }
    this.#isSending = true;
    this.#send()
      .catch((error) => this.#trouble.report(error))
      .finally(() => this.#isSending = false);
  }

  async #send(): Promise<void> {
    const { configured } = this;
    const request = { ...editing([]), passwords: { added: [], configured } };
    await withClient(this.parts, ({ admin }) => admin.changeUser(request));
    if (configured.isChanged) await this.announced();
    this.configured = { ...configured, isChanged: false };
  }

  #warnIfRevoked(): void {
    const { password, isChanged } = this.configured;
    const known = this.parts.node.ring?.passwords?.known ?? [];
    if (password === undefined || isChanged || known.length === 0) return;
    if (known.some(({ hash }) => hash === password.hash)) return this.#revoked.resolve();
    this.#revoked.report("it has been changed or removed since this server was configured");
  }
}
