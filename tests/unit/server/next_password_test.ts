/** Which passwords are valid while the file of the next start changes, and while the machines restart. */

import { assert, assertEquals } from "@std/assert";
import { withLoginChange } from "../../../core/acl/login_change.ts";
import { defaultUserOf, passwordOf } from "../../../core/acl/passwords.ts";
import { Acl, hashed, OPEN_DEFAULT } from "../../../core/acl/rules.ts";
import { editing } from "../../../core/acl/users.ts";
import { Credentials } from "../../../core/cluster/credentials.ts";
import { asMember, createRing, type Ring } from "../../../core/ring/ring.ts";
import { announcementOf } from "../../../core/server/next_password.ts";
import type { ChangeUserRequest } from "../../../proto/gen/kv/v1/admin.ts";

const MACHINES = ["a", "b", "c"];

class Cluster {
  #ring: Ring = {
    ...createRing({ msn: 1, hash: "fnv1a32", levels: 1 }, "cluster", "master", "nonce", {
      copies: 3,
      promiseMs: 600,
    }),
    standbys: MACHINES.map((id) => asMember({ ref: { id, incarnation: 1 }, address: `${id}:9666` })),
  };
  readonly #started = new Map<string, string>();

  constructor() {
    for (const machine of MACHINES) this.restart(machine, "old");
  }

  get valid(): string {
    const acl = new Acl(defaultUserOf(this.#ring));
    return ["old", "typo", "new"].filter((password) => acl.accepts(password)).join();
  }

  restart(machine: string, password: string): void {
    this.#started.set(machine, password);
    this.#change({
      ...editing([]),
      passwords: { added: [], configured: { ...this.#present(machine), isChanged: true } },
    });
  }

  /** Gives each machine's file this password. Returns what they had to say. */
  edit(password: string): unknown[] {
    return MACHINES.map((machine) => {
      const configured = announcementOf(this.#ring, this.#present(machine), passwordOf(password));
      if (typeof configured !== "object") return configured;
      this.#change({ ...editing([]), passwords: { added: [], configured } });
      return "announced";
    });
  }

  revoke(password: string): void {
    this.#change(editing([{ name: "default", rules: [hashed(`<${password}`)], initial: OPEN_DEFAULT }]));
  }

  #present(machine: string) {
    return {
      machine,
      password: passwordOf(this.#started.get(machine)!),
      isChanged: false,
      declaresDefault: false,
    };
  }

  #change(request: ChangeUserRequest): void {
    const ring = withLoginChange(this.#ring, request, 0);
    assert(typeof ring === "object" && !(ring instanceof Error), `${ring}`);
    this.#ring = ring;
  }
}

Deno.test("next password: the present one stays valid until the last machine has restarted", () => {
  const cluster = new Cluster();
  assertEquals(cluster.edit("old"), [undefined, undefined, undefined]);
  cluster.edit("new");
  assertEquals(cluster.edit("new"), [undefined, undefined, undefined]);
  for (const machine of MACHINES) {
    assertEquals(cluster.valid, "old,new");
    cluster.restart(machine, "new");
  }
  assertEquals(cluster.valid, "new");
});

Deno.test("next password: one that the file had only for a while ends", () => {
  for (const [last, valid] of [["new", "old,new"], ["old", "old"]] as const) {
    const cluster = new Cluster();
    cluster.edit("typo");
    cluster.edit(last);
    assertEquals(cluster.valid, valid);
  }
});

Deno.test("next password: the file does not give back what a command has revoked", () => {
  const cluster = new Cluster();
  cluster.edit("new");
  cluster.revoke("new");
  assertEquals(cluster.edit("new"), ["revoked", "revoked", "revoked"]);
  assertEquals(cluster.valid, "old");
});

Deno.test("next password: it is awaited only while a machine greets with it", () => {
  const own = new Credentials("old", false);
  const isAwaitedAfter = (password: string, purpose: "peers" | "keys") => {
    own.wasGreetedWith("new");
    own.trusts(new Credentials(password, false).token(), purpose);
    return own.wasGreetedWith("new");
  };
  assertEquals(isAwaitedAfter("typo", "peers"), false);
  assertEquals(isAwaitedAfter("new", "keys"), false);
  assertEquals(isAwaitedAfter("new", "peers"), true);
  assertEquals(own.wasGreetedWith("new"), false);
});
