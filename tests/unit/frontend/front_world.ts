/** A front end on streams in memory. Its backend runs units on a `MemoryKeyspace`, at once or when the test says so. */

import { MemoryKeyspace } from "../keyspace/memory.ts";
import { TestClock } from "../fixtures/clock.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Permissions } from "../../../core/acl/permissions.ts";
import { CommandError } from "../../../core/keyspace/protocol/reply.ts";
import { numberCalls } from "../../../core/keyspace/redis/call_numbers.ts";
import { runUnit } from "../../../core/keyspace/redis/session.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import type { Cancel } from "../../../core/platform/ports.ts";
import type { ByteReceiver, ByteStream, Sockets } from "../../../core/platform/sockets.ts";
import type { Accounts } from "../../../core/frontend/accounts.ts";
import { type Done, INTERRUPTED, type Lane, type LaneListener } from "../../../core/router/backend.ts";
import { KeyspaceEvents } from "../../../core/router/pubsub/keyspace_events.ts";
import type { Account } from "../../../core/frontend/command.ts";
import { ParameterStore } from "../../../core/frontend/config/store.ts";
import { FrontEnd } from "../../../core/frontend/front_end.ts";
import type { Limits } from "../../../core/frontend/limits.ts";
import type { ProcessFacts } from "../../../core/frontend/session.ts";
import type { Attendance, Completion, RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";
import type { UsageReply } from "../../../proto/gen/kv/v1/databases.ts";

/** A command as an array of bulk strings. */
export function wire(...words: string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
}

/** Lets all promises settle. */
export function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** The server's end of a connection, with the means to play its client. */
export class TestClient implements ByteStream {
  local = "127.0.0.1:6379";
  readonly unsentBytes = 0;
  receiver!: ByteReceiver;
  isReading = true;
  isPaused = false;
  isClosed = false;
  #received = "";

  constructor(readonly remote: string) {}

  /** Sends inline commands, and returns what has arrived since the last call, with blanks for line ends. */
  ask(...lines: string[]): Promise<string> {
    return this.send(lines.map((line) => `${line}\r\n`).join(""));
  }

  async send(text: string): Promise<string> {
    if (text !== "") this.receiver.data(bytesFromBinary(text));
    await settled();
    const received = this.#received;
    this.#received = "";
    return received.replaceAll("\r\n", " ").trimEnd();
  }

  write(bytes: Uint8Array): boolean {
    if (!this.isClosed) this.#received += readBinary(bytes);
    return this.isReading;
  }

  pause = () => void (this.isPaused = true);
  resume = () => void (this.isPaused = false);
  end = () => void (this.isClosed = true);
  destroy = this.end;
}

export class TestLane implements Lane {
  readonly subscribed = new Set<string>();
  readonly isWriting = false;
  interrupt = () => {};
  isBlocked = false;
  readonly awaitedKeys = [];
  isClosed = false;

  constructor(readonly world: FrontWorld, readonly user: string, readonly listener: LaneListener) {}

  run(unit: RedisUnit, done: Done<Completion>): void {
    const { world } = this;
    world.units.push(unit);
    this.interrupt = () => done(INTERRUPTED);
    const run = () => {
      const completion = world.keyspace.atomically(() => finished(runUnit(world.keyspace.context, unit)));
      if (completion.script !== undefined) numberCalls(completion.script);
      done(completion);
    };
    if (world.held === undefined) run();
    else world.held.push(run);
  }

  watch: Lane["watch"] = (db, keys, done) => {
    if (this.world.isDown) return done(new CommandError("TRYAGAIN the slot is unavailable"));
    const { rows } = this.world.keyspace.context;
    done(keys.map((key) => ({ db, key: bytesFromBinary(key), position: rows.position(db, key) })));
  };

  subscribe: Lane["subscribe"] = (_, names, done) => {
    if (this.world.isDown) return done(new CommandError("TRYAGAIN a node is unavailable"));
    for (const name of names) this.subscribed.add(name);
    done(undefined);
  };

  unsubscribe: Lane["unsubscribe"] = (_, names) => names.forEach((name) => this.subscribed.delete(name));
  track = () => ({ prefixes: [], broadcast() {}, invalidateAll() {}, invalidateKeys() {}, close() {} });
  announce = () => {};
  failed = () => {};
  readonly stall = undefined;
  proceed = () => {};
  keepPlace = () => {};
  readonly place = "none";
  abandon = () => {};
  unblock = () => false;
  close = () => void (this.isClosed = true);
}

export class PeriodicClock extends TestClock {
  override every(periodMs: number, fire: () => void): Cancel {
    const tick = () => {
      cancel = this.after(periodMs, tick);
      fire();
    };
    let cancel = this.after(periodMs, tick);
    return () => cancel();
  }
}

/** What `kv server` adds to a front end. */
interface ServerParts {
  readonly parameters?: ParameterStore;
  readonly process?: Partial<ProcessFacts>;
}

/** With `hasUsers`, the users `ann` and `root` (an admin) have their names as passwords. */
export class FrontWorld {
  readonly keyspaceEvents = new KeyspaceEvents();
  readonly clock = new PeriodicClock();
  readonly keyspace = new MemoryKeyspace();
  readonly units: RedisUnit[] = [];
  readonly logged: string[] = [];
  readonly lanes: TestLane[] = [];
  /** If defined, units wait here, and each function runs one. */
  held: (() => void)[] | undefined;
  /** The replies of the owners. */
  usage: Partial<UsageReply>[] = [];
  isDown = false;
  /** Plays the other front ends. */
  survey = (): Promise<Attendance[]> => Promise.resolve([]);
  frontEnd!: FrontEnd;
  #accept!: Parameters<Sockets["listen"]>[1];
  #ports = 1000;

  static async start(
    limits: Partial<Limits> = {},
    hasUsers = false,
    { parameters = new ParameterStore(), process }: ServerParts = {},
  ): Promise<FrontWorld> {
    const world = new FrontWorld();
    const users = [world.#account("ann", false), world.#account("root", true)];
    const accounts: Accounts = {
      anonymous: hasUsers ? undefined : world.#account("default", true),
      login: (_, password) => Promise.resolve(users.find(({ name }) => name === password)),
      ring: () => Promise.resolve(undefined),
      needsLogin: hasUsers,
      users: () =>
        Promise.resolve((hasUsers ? users : [accounts.anonymous!]).map(({ rights }) => rights.user)),
      usersIn: ({ users = [] }) => users,
      refresh: () => Promise.resolve(),
      onChange: () => () => {},
      onRevoked: () => () => {},
      isWriting: () => false,
      close() {},
    };
    const listen: Sockets["listen"] = (address, accept) => {
      world.#accept = accept;
      return Promise.resolve({ address, close: () => Promise.resolve() });
    };
    world.frontEnd = await FrontEnd.start({
      clock: world.clock,
      random: new SeededRandom(1),
      log(level, message, fields) {
        world.logged.push(`${level} ${fields?.text ?? message}`);
        if (level === "error") throw new Error(`${message}: ${JSON.stringify(fields)}`);
      },
      sockets: { listen } as Sockets,
      address: "127.0.0.1:6379",
      accounts,
      keyspaceEvents: world.keyspaceEvents,
      limits,
      parameters,
      process: {
        id: 0,
        version: "",
        memoryBytes: () => 0,
        cpuMicroseconds: () => ({ user: 0, system: 0 }),
        ...process,
      },
    });
    return world;
  }

  connect(): TestClient {
    const client = new TestClient(`127.0.0.1:${++this.#ports}`);
    client.receiver = this.#accept(client);
    return client;
  }

  #account(name: string, isAdmin: boolean): Account {
    const open = (listener: LaneListener) =>
      this.lanes[this.lanes.push(new TestLane(this, name, listener)) - 1]!;
    const ring = { nodes: [], standbys: [], assigned: [], copies: 3, settings: { msn: 2 } };
    const client = {
      databases: {
        usage: () => Promise.resolve(this.usage.map((reply) => ({ runningTimes: [], ...reply }))),
        killScripts: () => Promise.resolve(0),
        pauseExpiry: () => Promise.resolve(),
      },
      admin: {
        latestRing: (): Promise<unknown> => client.ring(),
        setKeyspaceEvents: (keyspaceEvents: string) => Promise.resolve({ ...ring, keyspaceEvents }),
      },
      ring: () => Promise.resolve({ ...ring, slots: [{ isr: [1, 2, 3] }, { isr: [1, 2] }] }),
    };
    return {
      name,
      isAdmin,
      rights: new Permissions({ name, admin: isAdmin, tokenHash: "", rules: [] }),
      backend: { open, namedClients: () => Promise.resolve([]), survey: () => this.survey() },
      client,
    } as unknown as Account;
  }
}
