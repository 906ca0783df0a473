/**
 * Follows the file that has the password of this machine's next start, which is a mounted Secret of Kubernetes. An edit
 * alone changes nothing. But a machine that starts with the new password cannot join if its disk is empty, and a
 * rolling restart or a scale-up would wait behind it for good. So then the password becomes valid beside the present one.
 */

import { type ServerParts, withClient } from "./parts.ts";
import { passwordOf } from "../acl/passwords.ts";
import { editing } from "../acl/users.ts";
import { binaryFromText } from "../platform/bytes.ts";
import { messageOf } from "../platform/errors.ts";
import type { Cancel } from "../platform/ports.ts";
import { revocationOf } from "../ring/login_history.ts";
import type { Ring } from "../ring/ring.ts";
import { Trouble } from "../platform/troubles.ts";
import type { ConfiguredPassword } from "../../proto/gen/kv/v1/admin.ts";
import type { Password } from "../../proto/gen/kv/v1/ring.ts";

const POLL_MS = 2000;

export interface PasswordFile {
  readonly path: string;
  /** Returns the file's present password. Throws if it has none. */
  read(): string;
  /** Whether a machine that has only this password is trying to join. */
  isAwaited(password: string): boolean;
}

/**
 * Returns what a machine announces when its file has `next`: `revoked` if a command has taken that password away, and
 * undefined if there is nothing to say.
 *
 * The file holds its password under a name of its own, which is no member's. So the machine's present password stays until
 * its restart, and a password that the file had only for a while, such as a typo, ends with the next edit.
 */
export function announcementOf(
  ring: Ring,
  present: ConfiguredPassword,
  next: Password,
): ConfiguredPassword | "revoked" | undefined {
  const machine = `${present.machine}/next`;
  const held = ring.passwords?.known.find(({ machines }) => machines.includes(machine)) ?? present.password;
  if (held?.hash === next.hash) return undefined;
  if (revocationOf(ring, next.hash)?.isByCommand) return "revoked";
  return { ...present, machine, password: next, isChanged: true };
}

/** Announces each new content of the file once, when a machine waits for it. */
export class NextPassword {
  /** The hash of the last password that needed no further announcement. */
  #settled: string | undefined;
  #isSending = false;
  readonly #trouble: Trouble;

  constructor(
    private readonly parts: ServerParts,
    private readonly file: PasswordFile,
    private readonly present: ConfiguredPassword,
  ) {
    this.#trouble = new Trouble(parts, "next-password");
  }

  start(): Cancel {
    return this.parts.clock.every(POLL_MS, () => {
      if (this.#isSending) return;
      this.#isSending = true;
      this.#follow().catch((error) => this.#warn(messageOf(error))).finally(() => this.#isSending = false);
    });
  }

  async #follow(): Promise<void> {
    const { parts, file } = this;
    const { ring } = parts.node;
    // The machine's present password is announced first.
    if (ring?.passwords === undefined) return;
    const text = file.read();
    const next = passwordOf(binaryFromText(text));
    if (next.hash === this.#settled) return this.#trouble.resolve();
    const configured = announcementOf(ring, this.present, next);
    if (configured === "revoked") {
      return this.#warn("a command has revoked it. Choose another, or give it back with ACL SETUSER");
    }
    if (configured !== undefined) {
      // A return to the present password only ends the one that the file had meanwhile.
      if (next.hash !== this.present.password?.hash && !file.isAwaited(text)) return;
      const request = { ...editing([]), passwords: { added: [], configured } };
      await withClient(parts, ({ admin }) => admin.changeUser(request));
      parts.log("info", "the password of the next start is valid", { file: file.path });
    }
    this.#settled = next.hash;
    this.#trouble.resolve();
  }

  #warn(problem: string): void {
    this.#trouble.report(`${this.file.path}: ${problem}`);
  }
}
