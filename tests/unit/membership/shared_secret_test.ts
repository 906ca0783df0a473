/** The secret of servers that use an ensemble of the operator's, and when they close its tree. */

import { assert, assertEquals, assertMatch, assertNotEquals, assertRejects } from "@std/assert";
import { passwordOf, withConfigured } from "../../../core/acl/passwords.ts";
import { Credentials } from "../../../core/cluster/credentials.ts";
import { SecretLogin } from "../../../core/cluster/secret_node.ts";
import { SharedSecret } from "../../../core/cluster/shared_secret.ts";
import { KvError, UnreachableError } from "../../../core/platform/errors.ts";
import { tokenOfPassword } from "../../../core/platform/password_hash.ts";
import type { Transport } from "../../../core/platform/ports.ts";
import { leftOpenNotes } from "../../../core/health/logins.ts";
import { asMember, createRing, type Ring } from "../../../core/ring/ring.ts";
import { ensurePaths, pathsBelow } from "../../../core/cluster/registry.ts";
import type { ServerStatus } from "../../../core/client/api.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SimCoordinator } from "../../sim/world/coordinator.ts";
import { SimEnsemble } from "../../sim/world/ensemble.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Scheduler, SimProcess } from "../../sim/world/scheduler.ts";

const NAMES = ["a", "b", "c"];
const SECRET = /^[0-9a-f]{64}$/;

interface Node {
  readonly credentials: Credentials;
  readonly login: SecretLogin;
  readonly shared: SharedSecret;
}

/** Three separate nodes. The simulated coordinator has no ACLs, so `tests/e2e/separate_password_test.ts` checks those. */
class Nodes {
  readonly running = new Map<string, Node>();
  /** The secrets on each node's disk. */
  readonly saved = new Map<string, readonly string[]>();
  isDiskFull = false;
  readonly #random = new SeededRandom(1);
  readonly #scheduler = new Scheduler(this.#random.fork("order"));
  readonly #ensemble = new SimEnsemble(this.#scheduler, this.#random.fork("ensemble"));
  #ring: Ring | undefined;
  #starts = 0;

  constructor(private readonly password?: string, private readonly areMasters = false) {
    for (const name of NAMES) this.start(name);
  }

  start(name: string): void {
    const process = new SimProcess(this.#scheduler, name);
    const random = this.#random.fork(`start ${++this.#starts}`);
    const log = () => {};
    const call = (to: string) => {
      const secrets = this.running.get(to)?.credentials.sharedSecrets;
      return secrets ? Promise.resolve({ secrets }) : Promise.reject(new UnreachableError("down"));
    };
    const world = {
      clock: new SimClock(process, random.fork("clock")),
      random,
      log,
      transport: { call } as unknown as Transport,
    };
    const credentials = Credentials.ofSeparateProcess(this.password, false);
    credentials.secrets.replace(this.saved.get(name) ?? credentials.secrets.all);
    if (this.#ring !== undefined) credentials.rings.offer(this.#ring);
    const save = () => {
      if (this.isDiskFull) throw new Error("the disk is full");
      this.saved.set(name, credentials.secrets.all);
    };
    const login = new SecretLogin(credentials, "/kv");
    const coordinator = new SimCoordinator(this.#ensemble, process, log);
    const shared = new SharedSecret({
      world,
      coordinator,
      login,
      root: "/kv",
      credentials,
      isNode: !this.areMasters,
      hasOnlyTls: false,
      save,
    });
    this.running.set(name, { credentials, login, shared });
    void coordinator.open().then((session) => ensurePaths(session, pathsBelow("/kv")));
    shared.start();
  }

  stop(name: string): void {
    void this.running.get(name)!.shared.stop();
    this.running.delete(name);
  }

  get first(): Node {
    return this.running.get("a")!;
  }

  /** The secrets that any running node accepts. */
  get accepted(): string {
    return [...new Set(this.running.values().flatMap(({ credentials }) => credentials.sharedSecrets))].join();
  }

  get closed(): string {
    return [...this.running].filter(([, { login }]) => login.isRequired()).map(([name]) => name).sort().join(
      "",
    );
  }

  /** Gives the running nodes the next ring, and lets time pass. */
  async change(edit: (ring: Ring) => Ring): Promise<void> {
    const before = this.#ring ?? {
      ...createRing({ msn: 1, hash: "fnv1a32", levels: 1 }, "cluster", "master", "nonce", {
        copies: 3,
        promiseMs: 600,
      }),
      standbys: NAMES.map((id) => asMember({ ref: { id, incarnation: 1 }, address: id })),
    };
    this.#ring = { ...edit(before), version: before.version + 1, previousNonce: before.nonce };
    for (const { credentials } of this.running.values()) credentials.rings.offer(this.#ring);
    await this.pass();
  }

  async pass(): Promise<void> {
    await this.#scheduler.runUntil(() => false, this.#scheduler.nowMs + 30_000);
  }
}

const same = (ring: Ring) => ring;
const withPassword = (ring: Ring) =>
  withConfigured(ring, { machine: "a", password: passwordOf("pw"), isChanged: true, declaresDefault: false });

for (const password of [undefined, "pw"]) {
  Deno.test(`shared secret: it begins with the first ring, and a rotation ends it everywhere (password: ${password})`, async () => {
    const nodes = new Nodes(password);
    await nodes.pass();
    assertEquals(nodes.accepted, "");
    await Promise.all([
      assertRejects(() => nodes.first.shared.rotate(), KvError, "no secret yet"),
      nodes.pass(),
    ]);

    await nodes.change(same);
    const first = nodes.accepted;
    assertMatch(first, SECRET);
    assertEquals(nodes.closed, password === undefined ? "" : "abc");

    const [second] = await Promise.all([
      nodes.first.shared.rotate().then(() => nodes.accepted),
      nodes.pass(),
    ]);
    assertMatch(second, SECRET);
    assertNotEquals(second, first);
    assertEquals([...nodes.saved.values()].flat(), [second, second, second]);
  });
}

Deno.test("shared secret: a later password ends the one that anybody could read, once every node has the next", async () => {
  const nodes = new Nodes();
  await nodes.change(same);
  const readable = nodes.accepted;
  nodes.stop("c");
  await nodes.change(withPassword);
  assertEquals(nodes.closed, "ab");
  assert(nodes.first.credentials.trusts(nodes.saved.get("c")![0]), "the node that is down can come back");
  await Promise.all([
    assertRejects(() => nodes.first.shared.rotate(), KvError, "until c has the new one"),
    nodes.pass(),
  ]);

  nodes.start("c");
  await nodes.pass();
  assertEquals(nodes.closed, "abc");
  assertMatch(nodes.accepted, SECRET);
  assert(!nodes.first.credentials.trusts(readable));
});

Deno.test("shared secret: masters close the tree, and their password is a way back in until a node has joined", async () => {
  const masters = new Nodes("pw", true);
  const founding = masters.first.credentials.foundingSecret!;
  await masters.change((ring) => ({ ...ring, standbys: [] }));
  assertEquals([masters.closed, masters.accepted.split(",").slice(1)], ["abc", [founding]]);
  await masters.change((ring) => ({
    ...ring,
    standbys: [asMember({ ref: { id: "a", incarnation: 1 }, address: "a" })],
  }));
  assertMatch(masters.accepted, SECRET);
  assertNotEquals(masters.accepted, founding);
});

Deno.test("shared secret: no door closes before level 10, and the status says so", async () => {
  const nodes = new Nodes("pw");
  const notes = () => leftOpenNotes([{ reply: { leftOpen: nodes.first.shared.leftOpen } } as ServerStatus]);
  await nodes.change((ring) => ({ ...ring, level: 9 }));
  assertEquals([nodes.closed, nodes.first.credentials.trusts(undefined)], ["", true]);
  assert(nodes.first.credentials.needsLogin, "the console and the metrics need no old server");
  assertMatch(notes().join(), /the gRPC ports and ZooKeeper .* level 10/);
  const readable = nodes.accepted;

  await nodes.change((ring) => ({ ...ring, level: 10 }));
  const { credentials } = nodes.first;
  assertEquals([nodes.closed, notes()], ["abc", []]);
  assertEquals([undefined, readable, tokenOfPassword("pw")].map((token) => credentials.trusts(token)), [
    false,
    false,
    true,
  ]);
});

Deno.test("shared secret: the tree stays open until a node has the secret on its disk", async () => {
  const nodes = new Nodes("pw");
  nodes.isDiskFull = true;
  await nodes.change(same);
  assertEquals(nodes.closed, "");
  nodes.isDiskFull = false;
  await nodes.pass();
  assertEquals(nodes.closed, "abc");
});

Deno.test("shared secret: masters that cannot save it close the tree too, while their password is a way back", async () => {
  for (const hasNodes of [false, true]) {
    const masters = new Nodes("pw", true);
    masters.isDiskFull = true;
    await masters.change((ring) => hasNodes ? ring : { ...ring, standbys: [] });
    assertEquals(masters.closed, hasNodes ? "" : "abc");
    if (!hasNodes) {
      assertEquals(masters.accepted.split(",").slice(1), [masters.first.credentials.foundingSecret]);
    }
  }
});
