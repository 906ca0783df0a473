import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { SessionLoop } from "../../../core/cluster/session.ts";
import {
  CoordinatorError,
  type Session,
  type TreeOperation,
} from "../../../core/coordination/coordinator.ts";
import { EmbeddedCoordinator } from "../../../core/coordination/embedded.ts";
import { LockRequest } from "../../../core/coordination/lock.ts";
import { zookeeperCoordinator } from "../../../core/coordination/zookeeper.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { DiskError, type Log, type World } from "../../../core/platform/ports.ts";
import { systemClock, systemRandom } from "../../../core/platform/system.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SimCoordinator } from "../../sim/world/coordinator.ts";
import { type CoordinatorSettings, SimEnsemble } from "../../sim/world/ensemble.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Scheduler, SimProcess } from "../../sim/world/scheduler.ts";
import { MemoryDisk } from "../fixtures/memory_disk.ts";
import { patientClock } from "../rpc/fixture.ts";
import {
  assertFault,
  coordinatorContract,
  eventually,
  reached,
  type Subject,
} from "../../zookeeper/contract.ts";
import { lockContract } from "../../zookeeper/lock_contract.ts";

const silent: Log = () => {};
const open = (disk: MemoryDisk, failed = (_: Error) => {}) =>
  new EmbeddedCoordinator({ disk, log: silent, directory: "coordinator", failed });

async function setUp(): Promise<Subject> {
  const coordinator = open(new MemoryDisk());
  const session = await coordinator.open();
  await session.ensurePath("/test");
  await session.close();
  return {
    coordinator,
    world: { clock: systemClock, random: systemRandom, log: silent },
    root: "/test",
    // deno-lint-ignore require-await -- the interface's promise
    expire: async (expired) => coordinator.expire(expired.id),
    drive: (test) => test,
    [Symbol.asyncDispose]: () => coordinator.close(),
  };
}

coordinatorContract("embedded", setUp);
lockContract("embedded", setUp);

Deno.test("embedded: persistent nodes and their versions are there at the next start, ephemeral ones are not", async () => {
  const disk = new MemoryDisk();
  const first = open(disk);
  const session = await first.open();
  await session.ensurePath("/kv/lock");
  await session.create("/kv/ring", "1", "persistent");
  await session.set("/kv/ring", "2", 0);
  await session.create("/kv/gone", "", "persistent");
  await session.remove("/kv/gone");
  await session.create("/kv/lock/e", "", "ephemeral");
  // No close: as after a crash.
  const copy = new MemoryDisk();
  for (const [path, bytes] of disk.files) copy.files.set(path, bytes.slice());

  const second = open(copy);
  const again = await second.open();
  assert(again.id !== session.id);
  assertEquals(await again.children("/kv"), ["lock", "ring"]);
  assertEquals(await again.get("/kv/ring"), { data: "2", stat: { version: 1, ephemeralOwner: "0" } });
  assertEquals(await again.children("/kv/lock"), []);
  await first.close();
  await second.close();
});

Deno.test("embedded: a second one on the same directory is refused, until the first is closed", async () => {
  const disk = new MemoryDisk();
  const first = open(disk);
  assertEquals(assertThrows(() => open(disk), DiskError).fault, "locked");
  const session = await first.open();
  await first.close();
  assertEquals(session.state, "closed");
  await assertRejects(() => first.open(), CoordinatorError, "closed");
  await open(disk).close();
});

Deno.test("embedded: every corrupt byte and every truncation of the file is detected", async () => {
  const disk = new MemoryDisk();
  const first = open(disk);
  const session = await first.open();
  await session.create("/a", "data", "persistent");
  await first.close();
  const whole = disk.files.get("coordinator/coordinator")!;
  const expectDamaged = (bytes: Uint8Array) => {
    const damaged = new MemoryDisk();
    damaged.files.set("coordinator/coordinator", bytes);
    const error = assertThrows(() => open(damaged), KvError, "coordinator/coordinator is corrupt");
    assertEquals(error.code, "damaged");
  };
  for (let i = 0; i < whole.length; i++) {
    const flipped = whole.slice();
    flipped[i]! ^= 1;
    expectDamaged(flipped);
    expectDamaged(whole.slice(0, i));
  }
  expectDamaged(new Uint8Array([...whole, 10]));
});

Deno.test("embedded: a full disk refuses the change, keeps the state, and recovers", async () => {
  const disk = new MemoryDisk();
  const coordinator = open(disk);
  const session = await coordinator.open();
  await session.create("/a", "1", "persistent");
  disk.failing.set("write", "full");
  await assertFault("connection-loss", () => session.set("/a", "2", 0));
  await assertFault("connection-loss", () =>
    session.transaction([
      { kind: "create", path: "/b", data: "", mode: "persistent" },
      { kind: "create", path: "/b/c", data: "", mode: "persistent" },
      { kind: "remove", path: "/a" },
    ]));
  assertEquals(await session.get("/a"), { data: "1", stat: { version: 0, ephemeralOwner: "0" } });
  assertEquals(await session.children("/"), ["a"]);
  await session.create("/e", "", "ephemeral");
  disk.failing.clear();
  await session.set("/a", "2", 0);
  await coordinator.close();
  const again = open(disk);
  assertEquals((await (await again.open()).get("/a"))?.data, "2");
  await again.close();
});

Deno.test("embedded: after a failed sync every call fails, with the reason", async () => {
  const disk = new MemoryDisk();
  const told: string[] = [];
  const coordinator = open(disk, ({ message }) => told.push(message));
  const session = await coordinator.open();
  await session.create("/a", "1", "persistent");
  disk.failing.set("sync", "io");
  await assertFault("connection-loss", () => session.set("/a", "2", 0));
  disk.failing.clear();
  assertEquals(session.state, "expired");
  await assertFault("session-expired", () => session.get("/a"));
  await assertFault("connection-loss", () => coordinator.open());
  await coordinator.close();
  assertEquals(told.map((message) => message.split(":")[0]), ["the state of the cluster cannot be saved"]);
});

Deno.test("session: a path is completed below a node that allows it, though those above allow nothing", async () => {
  const coordinator = open(new MemoryDisk());
  const session = await coordinator.open();
  await session.ensurePath("/kv");
  const carryOut = Reflect.get(session, "carryOut").bind(session);
  Object.assign(session, {
    carryOut: (operation: TreeOperation) =>
      operation.path === "/kv"
        ? Promise.reject(new CoordinatorError("connection-loss", "/kv", "NO_AUTH"))
        : carryOut(operation),
  });
  await session.ensurePath("/kv/lock/master");
  assertEquals(await session.children("/kv/lock"), ["master"]);
  await coordinator.close();
});

Deno.test("session: a long run of failed passes is logged once", async () => {
  const coordinator = open(new MemoryDisk());
  const sim = new SimWorld(9);
  const warnings: string[] = [];
  const log: Log = (level, message, fields) =>
    void (level === "warn" && warnings.push(`${message}: ${fields?.reason}`));
  const world = { clock: new SimClock(sim.process("mine"), sim.random), random: sim.random, log };
  const user = { pass: () => Promise.reject(new Error("no")), ended: () => {} };
  const loop = new SessionLoop(
    { world: world as unknown as World, coordinator, config: defaultConfig() },
    1000,
    user,
  );
  loop.wake();
  await sim.drive(sim.sleep(60_000));
  await loop.stop();
  assertEquals(warnings, ["a coordinator call failed; retrying: no"]);
  await coordinator.close();
});

class SimWorld {
  readonly random: SeededRandom;
  readonly scheduler: Scheduler;
  readonly ensemble: SimEnsemble;

  constructor(seed: number, settings: Partial<CoordinatorSettings> = {}) {
    this.random = new SeededRandom(seed);
    this.scheduler = new Scheduler(this.random.fork("scheduler"));
    this.ensemble = new SimEnsemble(this.scheduler, this.random.fork("coordinator"), settings);
  }

  process(name: string): SimProcess {
    return new SimProcess(this.scheduler, name);
  }

  coordinator(process: SimProcess): SimCoordinator {
    return new SimCoordinator(this.ensemble, process, silent);
  }

  /** Steps until the test is done; a test that waits for what never comes fails. */
  async drive<T>(test: Promise<T>): Promise<T> {
    let done = false;
    const finish = () => void (done = true);
    test.then(finish, finish);
    const limitMs = this.scheduler.nowMs + 600_000;
    assert(await this.scheduler.runUntil(() => done, limitMs), "the test waits for what never comes");
    return await test;
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.scheduler.after(delayMs, resolve));
  }
}

function setUpEnsemble(
  seed: number,
  settings: Partial<CoordinatorSettings> = {},
): () => Promise<Subject> {
  return async () => {
    const sim = new SimWorld(seed, settings);
    const process = sim.process("test");
    const coordinator = sim.coordinator(process);
    const prepare = async () => {
      const session = await coordinator.open();
      await session.ensurePath("/test");
      await session.close();
    };
    await sim.drive(prepare());
    return {
      coordinator,
      world: { clock: new SimClock(process, sim.random.fork("clock")), random: sim.random, log: silent },
      root: "/test",
      // deno-lint-ignore require-await -- the interface's promise
      expire: async (session: Session) => sim.ensemble.expire(session.id),
      disturb: (on: boolean) =>
        void Object.assign(sim.ensemble.settings, { lossBefore: on ? 0.05 : 0, lossAfter: on ? 0.05 : 0 }),
      drive: <T>(test: Promise<T>) => sim.drive(test),
      // deno-lint-ignore require-await -- the interface's promise
      [Symbol.asyncDispose]: async () => process.kill(),
    };
  };
}

coordinatorContract("simulated", setUpEnsemble(1));
for (let seed = 1; seed <= 20; seed++) {
  lockContract(`simulated, seed ${seed}`, setUpEnsemble(seed));
}
for (let seed = 1; seed <= 20; seed++) {
  lockContract(
    `simulated with a lag, seed ${seed}`,
    setUpEnsemble(seed, { lagMsMax: 300, watchLateMsMax: 1000 }),
  );
}

Deno.test("simulated: a process that is partitioned is suspended, then expired; its nodes go in time", async () => {
  const sim = new SimWorld(1);
  await sim.drive((async () => {
    const mine = await sim.coordinator(sim.process("mine")).open();
    const other = await sim.coordinator(sim.process("other")).open();
    await mine.create("/e", "", "ephemeral");
    await eventually(async (changed) => (await other.get("/e", changed)) !== undefined);
    const states: string[] = [];
    mine.onState((state) => states.push(state));
    sim.ensemble.cut("mine", true);
    await eventually(async (changed) => (await other.get("/e", changed)) === undefined);
    await assertFault("connection-loss", () => mine.get("/e"));
    sim.ensemble.cut("mine", false);
    await reached(mine, "expired");
    assertEquals(states, ["suspended", "expired"]);
  })());
});

Deno.test("simulated: a short partition and an outage of any length leave the session alive", async () => {
  const sim = new SimWorld(2);
  await sim.drive((async () => {
    const session = await sim.coordinator(sim.process("mine")).open();
    await session.create("/e", "", "ephemeral");
    let missed = 0;
    await session.get("/e", () => missed++);
    sim.ensemble.outage(true);
    await reached(session, "suspended");
    await sim.sleep(60_000);
    sim.ensemble.outage(false);
    await reached(session, "connected");
    assertEquals((await session.get("/e"))?.stat.ephemeralOwner, session.id);
    assertEquals(missed, 1);
  })());
});

Deno.test("simulated: a server without its leader looks healthy while the session ends elsewhere", async () => {
  const sim = new SimWorld(8, { servers: 2 });
  await sim.drive((async () => {
    const mine = await sim.coordinator(sim.process("mine")).open();
    const other = await sim.coordinator(sim.process("other")).open();
    await mine.create("/e", "", "ephemeral");
    await eventually(async (changed) => (await other.get("/e", changed)) !== undefined);
    // Only the server of `mine`: the other one is asked below.
    const server = [0, 1].find((index) => sim.ensemble.serverOf(mine.id) === index)!;
    assert(sim.ensemble.serverOf(other.id) !== server, "the seed puts both on one server");
    sim.ensemble.isolate(server, true);
    await eventually(async (changed) => (await other.get("/e", changed)) === undefined);
    if (mine.state === "connected") assert(await mine.get("/e") !== undefined, "it does not know yet");
    await assertFault("connection-loss", () => mine.create("/late", "", "persistent"));
    await reached(mine, "expired");
  })());
  assert(sim.ensemble.counts.has("coordinator answer of a follower cut off"));
});

Deno.test("simulated: a killed process is silent, its session ends in time; a paused one finds it ended", async () => {
  const sim = new SimWorld(3);
  await sim.drive((async () => {
    const killed = sim.process("killed");
    const paused = sim.process("paused");
    const other = sim.process("other");
    await (await sim.coordinator(killed).open()).create("/killed", "", "ephemeral");
    const sleeper = await sim.coordinator(paused).open();
    await sleeper.create("/paused", "", "ephemeral");
    const session = await sim.coordinator(other).open();
    killed.kill();
    paused.pause();
    await eventually(async (changed) => (await session.children("/", changed)).length === 0);
    assertEquals(sleeper.state, "connected");
    paused.resume();
    await reached(sleeper, "expired");
  })());
});

Deno.test("simulated: a lost reply may hide a committed write, and each write is shown to the checker", async () => {
  const sim = new SimWorld(4, { lossAfter: 1 });
  const writes: string[] = [];
  sim.ensemble.onCommit(({ path, data, version, client }) =>
    writes.push(`${client} ${path} ${version} ${data}`)
  );
  await sim.drive((async () => {
    const session = await sim.coordinator(sim.process("mine")).open();
    await assertFault("connection-loss", () => session.create("/a", "1", "persistent"));
    sim.ensemble.settings.lossAfter = 0;
    await reached(session, "connected");
    await session.set("/a", "2", 0);
    assertEquals(sim.ensemble.truth.read("/a")?.data, "2");
  })());
  assertEquals(writes, ["mine /a 0 1", "mine /a 1 2"]);
});

Deno.test("simulated: a server that lags serves stale reads, but a compare-and-set sees the latest data", async () => {
  const sim = new SimWorld(5, { servers: 2, lagMsMax: 0 });
  await sim.drive((async () => {
    const sessions: Session[] = [];
    for (let i = 0; i < 8; i++) sessions.push(await sim.coordinator(sim.process(`p${i}`)).open());
    await sessions[0]!.create("/a", "old", "persistent");
    await Promise.all(
      sessions.map((session) =>
        eventually(async (changed) => (await session.get("/a", changed))?.data === "old")
      ),
    );
    sim.ensemble.freeze(0, true);
    sim.ensemble.freeze(1, true);
    await sessions[0]!.set("/a", "new", 0);
    const seen = await Promise.all(sessions.map(async (session) => (await session.get("/a"))!.data));
    assertEquals(new Set(seen), new Set(["new", "old"]));
    const late = sessions[seen.indexOf("old")]!;
    await assertFault("bad-version", () => late.set("/a", "lost", 0));
    sim.ensemble.freeze(0, false);
    sim.ensemble.freeze(1, false);
    assertEquals((await sessions[7]!.get("/a"))?.data, "new");
  })());
});

Deno.test("simulated: a lock is not given up because a server that lags does not show it yet", async () => {
  const sim = new SimWorld(8, { servers: 2 });
  await sim.drive((async () => {
    const process = sim.process("mine");
    const session = await sim.coordinator(process).open();
    sim.ensemble.freeze(0, true);
    sim.ensemble.freeze(1, true);
    const world = { clock: new SimClock(process, sim.random), random: sim.random, log: silent };
    const lock = new LockRequest(session, world, "/lock", "mine");
    await lock.acquired;
    // One server shows the lock, the other does not even show its parent znode: go there.
    do {
      sim.ensemble.settings.lossBefore = 1;
      await reached(session, "suspended");
      sim.ensemble.settings.lossBefore = 0;
      await reached(session, "connected");
    } while (await session.get("/lock") !== undefined);
    await sim.sleep(10_000);
    assertEquals(lock.state, "held");
    sim.ensemble.freeze(0, false);
    sim.ensemble.freeze(1, false);
    await lock.release();
    assertEquals(sim.ensemble.truth.children("/lock"), []);
  })());
});

Deno.test("simulated: the same seed gives the same run", async () => {
  const run = async () => {
    const sim = new SimWorld(6, { lossBefore: 0.1, lossAfter: 0.1 });
    await sim.drive((async () => {
      const session = await sim.coordinator(sim.process("mine")).open();
      for (let i = 0; i < 50; i++) await session.get("/a").catch(() => sim.sleep(100));
    })());
    return sim.scheduler.traceHash;
  };
  assertEquals(await run(), await run());
});

/** A fake server: it accepts connections, and `serve` replies to them. */
class FakeServer implements AsyncDisposable {
  readonly #listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  readonly #connections: Deno.TcpConn[] = [];
  readonly #serving: Promise<void>;

  constructor(readonly serve: (connection: Deno.TcpConn) => Promise<void>) {
    this.#serving = this.#accept();
  }

  get address(): string {
    return `127.0.0.1:${this.#listener.addr.port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#listener.close();
    for (const connection of this.#connections) close(connection);
    await this.#serving;
  }

  async #accept(): Promise<void> {
    const running: Promise<void>[] = [];
    for await (const connection of this.#listener) {
      this.#connections.push(connection);
      running.push(this.serve(connection).catch(() => {}));
    }
    await Promise.all(running);
  }
}

function close(connection: Deno.TcpConn): void {
  try {
    connection.close();
  } catch {
    // Closed already.
  }
}

function coordinatorAt(server: string) {
  return zookeeperCoordinator({
    servers: [server],
    sessionTimeoutMs: 3000,
    callTimeoutMs: 1000,
    clock: patientClock,
    random: systemRandom,
    log: () => {},
  });
}

/** A packet of the protocol: its length in four bytes, then these four-byte numbers. */
function packet(...words: number[]): Uint8Array {
  const view = new DataView(new ArrayBuffer(4 + 4 * words.length));
  view.setInt32(0, 4 * words.length);
  words.forEach((word, i) => view.setInt32(4 + 4 * i, word));
  return new Uint8Array(view.buffer);
}

/** The reply to a connect request: protocol 0, timeout 3000 ms, session 7, a password of 16 bytes. */
const WELCOME = packet(0, 3000, 0, 7, 16, 1, 2, 3, 4);
/** The same with timeout 0: the session to be resumed has expired. */
const EXPIRED = packet(0, 0, 0, 0, 16, 0, 0, 0, 0);

async function answerConnect(connection: Deno.TcpConn, answer: Uint8Array): Promise<void> {
  await connection.read(new Uint8Array(1024));
  await connection.write(answer);
}

const hopeless = {
  "says nothing": async () => {},
  "hangs up at once": (connection: Deno.TcpConn) => Promise.resolve(close(connection)),
  "sends nonsense": async (connection: Deno.TcpConn) => {
    await connection.write(packet(...Array.from({ length: 50 }, () => -1)));
  },
  "hangs up in the middle of a packet": async (connection: Deno.TcpConn) => {
    await answerConnect(connection, WELCOME.subarray(0, 9));
    close(connection);
  },
} as const;

for (const [how, serve] of Object.entries(hopeless)) {
  Deno.test(`zookeeper: opening at a server that ${how} fails in time`, async () => {
    await using server = new FakeServer(serve);
    const error = await assertRejects(
      () => coordinatorAt(server.address).open(),
      CoordinatorError,
      server.address,
    );
    assertEquals(error.fault, "connection-loss");
  });
}

Deno.test("zookeeper: opening on a closed port fails with the address", async () => {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const address = `127.0.0.1:${listener.addr.port}`;
  listener.close();
  await assertRejects(() => coordinatorAt(address).open(), CoordinatorError, address);
});

const badAnswers = {
  "no reply": undefined,
  "a reply to another request": packet(99, 0, 1, 0),
  "an error that the library does not know": packet(0, 0, 1, -118),
  "a truncated reply": packet(0, 0, 1, 0, 1),
} as const;

for (const [what, answer] of Object.entries(badAnswers)) {
  Deno.test(`zookeeper: ${what} costs the connection, not the session, nor the process`, async () => {
    let connections = 0;
    await using server = new FakeServer(async (connection) => {
      await answerConnect(connection, WELCOME);
      if (++connections > 1) return;
      await connection.read(new Uint8Array(1024));
      if (answer) await connection.write(answer);
    });
    const session = await coordinatorAt(server.address).open();
    assertEquals(session.id, "7");
    const again = reached(session, "suspended").then(() => reached(session, "connected"));
    const error = await assertRejects(() => session.get("/a"), CoordinatorError);
    assertEquals(error.fault, "connection-loss");
    await again;
    await session.close();
  });
}

Deno.test("zookeeper: a session that cannot be resumed is expired", async () => {
  let connections = 0;
  await using server = new FakeServer(async (connection) => {
    await answerConnect(connection, ++connections === 1 ? WELCOME : EXPIRED);
    close(connection);
  });
  const session = await coordinatorAt(server.address).open();
  await reached(session, "expired");
  const error = await assertRejects(() => session.get("/a"), CoordinatorError);
  assertEquals(error.fault, "session-expired");
  await session.close();
  assertEquals(session.state, "expired");
});
