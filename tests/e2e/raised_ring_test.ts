/** The raise of an old ring keeps users, passwords and TLS as strict as they were, also while a machine is dead. */

import { assertEquals, assertMatch, assertNotEquals, assertNotMatch } from "@std/assert";
import { zookeeperCoordinator } from "../../core/coordination/zookeeper.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { tokenOfPassword } from "../../core/platform/password_hash.ts";
import { PORTS } from "../../core/platform/server_ports.ts";
import { systemClock, systemRandom } from "../../core/platform/system.ts";
import { OLDEST_LEVEL } from "../../core/ring/features.ts";
import { filesIn, loadFixture, unpack } from "../releases/fixtures.ts";
import {
  CHANGED_PASSWORD,
  DELETED_USER,
  DELETED_USERS_PASSWORD,
  startGuarded,
} from "../releases/guarded_cluster.ts";
import { PASSWORD, PEER_HOSTS, reservePeerHosts } from "../releases/server_data.ts";
import { needs } from "../runner/tools.ts";
import { eventually, pause, settles, TempDirectory } from "./harness/process.ts";
import type { ServerMachine } from "./harness/servers.ts";
import { type MadeCertificates, makeCertificates, plainCall } from "./harness/tls_transition.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { redisReplies } from "./redis/inline.ts";

/** The machines in the order of their start. The one that stopped last may have the only replica in sync. */
const [FIRST, SECOND, THIRD] = PEER_HOSTS.toReversed() as [string, string, string];
/** Longer than the period at which a machine looks for the shared secret. */
const SECRET_POLLS_MS = 2500;

/** The machines of a fixture of `guarded_cluster.ts`, which run today's program. */
class Machines {
  flags: readonly string[] = [];
  certificates: MadeCertificates | undefined;

  private constructor(private readonly stack: AsyncDisposableStack, readonly path: string) {}

  static async unpack(stack: AsyncDisposableStack, fixture: string): Promise<Machines> {
    stack.use(await reservePeerHosts());
    const { path } = stack.use(await TempDirectory.make());
    unpack(loadFixture(fixture), systemDisk, path);
    return new Machines(stack, path);
  }

  start(host: string): ServerMachine {
    return this.stack.use(startGuarded(this.path, host, this.flags));
  }

  pathOf(host: string, name: string): string {
    return `${this.path}/${host}/kv-server/${name}`;
  }

  savedRing(host: string): { readonly level: number; readonly tls?: { readonly stage: string } } {
    return JSON.parse(Deno.readTextFileSync(this.pathOf(host, "node/ring.json")));
  }

  ask(host: string, ...commands: string[]): Promise<string> {
    const address = `${host}:${PORTS.redis.number}`;
    return redisReplies(this.certificates ? { address, ca: this.certificates.ca } : address, ...commands);
  }

  /** Neither login of the outdated file opens the Redis port. A loading server refuses them only when it is ready. */
  async assertRevoked(host: string): Promise<void> {
    const logins = [PASSWORD, `${DELETED_USER} ${DELETED_USERS_PASSWORD}`];
    const replies = await Promise.all(logins.map((login) => this.ask(host, `AUTH ${login}`)));
    for (const reply of replies) assertMatch(reply, /^-WRONGPASS/);
  }

  /** The machine has the data, takes writes, and knows only the logins that the old cluster had at its end. */
  async assertServes(host: string): Promise<void> {
    await settles(`${host} serves`, async () => {
      const replies = await this.ask(host, `AUTH ${CHANGED_PASSWORD}`, "GET key", "SET later 1");
      assertEquals(replies, "+OK $5 value +OK");
    });
    await this.assertRevoked(host);
    assertEquals(await this.ask(host, `AUTH ${CHANGED_PASSWORD}`, "ACL USERS"), "+OK *1 $7 default");
  }

  /** If the cluster has TLS, neither gRPC nor Redis serves a caller without it. */
  async assertNoPlainCaller(host: string): Promise<void> {
    if (this.certificates === undefined) return;
    for (const { number } of [PORTS.node, PORTS.master]) {
      assertNotEquals(await plainCall(`${host}:${number}`, tokenOfPassword(CHANGED_PASSWORD)), "admitted");
    }
    const reply = await redisReplies(`${host}:${PORTS.redis.number}`, `AUTH ${CHANGED_PASSWORD}`).catch(
      String,
    );
    assertNotMatch(reply, /^\+OK/);
  }
}

for (const fixture of ["0.4-plain", "0.5-tls", "0.8-tls"]) {
  Deno.test(`${fixture} admits nobody whom it has shut out`, needs("zookeeper"), async (t) => {
    await using stack = new AsyncDisposableStack();
    const machines = await Machines.unpack(stack, fixture);
    if (fixture.endsWith("tls")) {
      machines.certificates = await makeCertificates(machines.path, PEER_HOSTS);
      machines.flags = machines.certificates.transition;
    }
    const assertGuarded = async (host: string) => {
      await machines.assertServes(host);
      await machines.assertNoPlainCaller(host);
    };

    await t.step(
      "a machine without a quorum and without a record of its file goes by its old ring",
      async () => {
        Deno.removeSync(machines.pathOf(FIRST, "declared-users"));
        machines.start(FIRST);
        const logIn = async () => assertEquals(await machines.ask(FIRST, `AUTH ${CHANGED_PASSWORD}`), "+OK");
        await settles("the Redis port is open", logIn);
        await Promise.all([
          machines.assertRevoked(FIRST),
          machines.assertNoPlainCaller(FIRST).finally(() => machines.start(SECOND)),
        ]);
      },
    );

    await t.step("two machines raise the ring while the third is dead", async () => {
      for (const host of [FIRST, SECOND]) {
        await assertGuarded(host);
        await eventually(
          `${host} saves the raised ring`,
          () => machines.savedRing(host).level >= OLDEST_LEVEL,
        );
      }
    });

    await t.step(
      "the third returns with its old ring, and the stage of TLS is that of the servers",
      async () => {
        machines.start(THIRD);
        await assertGuarded(THIRD);
        await settles("the stage of TLS", () => {
          const { level, tls } = machines.savedRing(THIRD);
          assertEquals([level >= OLDEST_LEVEL, tls?.stage], [true, machines.certificates && "only"]);
        });
      },
    );
  });
}

Deno.test(
  "0.4-zk gets its secret only when the last old server has stopped",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const machines = await Machines.unpack(stack, "0.4-zk");
    const ensemble = stack.use(await Ensemble.start(machines.path, 1));
    machines.flags = ["--zk", ensemble.addresses];
    const coordinator = zookeeperCoordinator({
      servers: [ensemble.addresses],
      sessionTimeoutMs: 20_000,
      callTimeoutMs: 10_000,
      clock: systemClock,
      random: systemRandom,
      log: () => {},
    });
    const session = stack.adopt(await coordinator.open(), (session) => session.close());
    const stored = () =>
      Promise.all(["ring", "secret"].map(async (name) => (await session.get(`/kv/${name}`))?.data));
    const oldMaster = `/kv/master/${THIRD}:${PORTS.master.number}`;
    await session.create(oldMaster, "{}", "ephemeral");
    const before = [await stored(), filesIn(machines.pathOf(FIRST, "node"))];

    const first = machines.start(FIRST);
    await first.process.errorLine(/Stop all servers, and start the new ones on the same data/);
    await pause(SECRET_POLLS_MS);
    assertEquals([await stored(), filesIn(machines.pathOf(FIRST, "node"))], before);

    await session.remove(oldMaster);
    machines.start(SECOND);
    for (const host of [FIRST, SECOND]) await machines.assertServes(host);
    await settles("the machines have only the shared secret", async () => {
      const [, secret] = await stored();
      assertMatch(secret ?? "", /^[0-9a-f]{64}$/);
      for (const host of [FIRST, SECOND]) {
        assertEquals(Deno.readTextFileSync(machines.pathOf(host, "secrets")), `${secret}\n`);
      }
    });
    machines.start(THIRD);
    await machines.assertServes(THIRD);
  },
);
