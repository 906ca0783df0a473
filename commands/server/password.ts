/** Tells the cluster which password this machine is configured with. The ring then decides which ones are valid. */

import { clientOptionsOf, type Plan } from "./plan.ts";
import { storedDefault, withConfigured } from "../../core/acl/passwords.ts";
import { Acl } from "../../core/acl/rules.ts";
import { editing } from "../../core/acl/users.ts";
import type { DataNode } from "../../core/node/data_node.ts";
import { messageOf } from "../../core/platform/errors.ts";
import type { Cancel, World } from "../../core/platform/ports.ts";
import { PASSWORDS_LEVEL, type Ring } from "../../core/ring/ring.ts";
import type { ConfiguredPassword } from "../../proto/gen/kv/v1/admin.ts";

const POLL_MS = 1000;

export function needsAnnouncement(ring: Ring, configured: ConfiguredPassword): boolean {
  return ring.level >= PASSWORDS_LEVEL && withConfigured(ring, configured) !== ring;
}

/**
 * Repeats the announcement whenever the ring lacks it: after an upgrade, or after `default` has been set to `nopass`.
 * That also ends a former password whose last machine has left the cluster.
 */
export class PasswordAnnouncer {
  /** The last ring that needed no announcement. */
  #settled: Ring | undefined;
  #isSending = false;
  #hasWarned = false;

  /** @param announced is called when the cluster has taken a changed setting */
  constructor(
    private readonly plan: Plan,
    private readonly node: DataNode,
    private readonly world: Pick<World, "clock" | "log" | "isAlone">,
    private configured: ConfiguredPassword,
    private readonly announced: () => void,
  ) {}

  start(): Cancel {
    this.#warnIfRevoked();
    this.#check();
    return this.world.clock.every(POLL_MS, () => this.#check());
  }

  #check(): void {
    const { ring } = this.node;
    if (ring === undefined || ring === this.#settled || this.#isSending) return;
    this.#warnIfOpen(ring);
    // That a server has no password matters only to machines that join later.
    const hasNothingToSay = this.world.isAlone && this.configured.password === undefined &&
      ring.passwords === undefined;
    if (hasNothingToSay || !needsAnnouncement(ring, this.configured)) {
      this.#settled = ring;
      return;
    }
    this.#isSending = true;
    this.#send()
      .catch((error) =>
        this.world.log("debug", "the password was not announced", { error: messageOf(error) })
      )
      .finally(() => this.#isSending = false);
  }

  async #send(): Promise<void> {
    const { connect } = await import("../../core/client/connect.ts");
    const { configured } = this;
    const client = connect(this.node.address, clientOptionsOf(this.plan));
    await client.admin.changeUser({ ...editing([]), passwords: { added: [], configured } })
      .finally(() => client.close());
    if (configured.isChanged) this.announced();
    this.configured = { ...configured, isChanged: false };
  }

  #warnIfRevoked(): void {
    const { password, isChanged } = this.configured;
    const known = this.node.ring?.passwords?.known ?? [];
    if (password === undefined || isChanged || known.length === 0) return;
    if (known.some(({ hash }) => hash === password.hash)) return;
    const way = "Set requirepass or KV_REDIS_PASSWORD to one that the cluster has";
    this.world.log("warn", `the configured password is not valid in this cluster, and opens nothing. ${way}`);
  }

  /** The default user is guarded, but by no password that kv's own port could ask for. */
  #warnIfOpen(ring: Ring): void {
    const { credentials, io } = this.plan;
    const user = storedDefault(ring);
    const isGuarded = user !== undefined && !(user.admin && new Acl(user).accepts(""));
    if (this.#hasWarned || !isGuarded || credentials.hasPassword || credentials.hasTls) return;
    this.#hasWarned = true;
    io.err(
      `warning: kv's own port, ${this.node.address}, asks for no user. Guard it with requirepass or --tls`,
    );
  }
}
