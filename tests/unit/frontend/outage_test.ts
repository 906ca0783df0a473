/** Health checks at a front end that reaches no owner. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Machines } from "./machines_world.ts";
import { Readiness } from "../../../core/frontend/topology/readiness.ts";
import { UnreachableError } from "../../../core/platform/errors.ts";
import type { Transport } from "../../../core/platform/ports.ts";
import { HealthCheckResponse_ServingStatus as ServingStatus } from "../../../proto/gen/grpc/health/v1/health.ts";

const FAILED = /^-TRYAGAIN .* this front end has reached no owner for over 5000 ms/;

/** Machine 2, whose probes reach all nodes but those in `down`. */
async function watched(options: ConstructorParameters<typeof Machines>[0] = {}) {
  const machines = new Machines(options);
  const { redis, sentinel, frontEnd } = await machines.start(2);
  const down = new Set<string>();
  const call = (to: string) =>
    down.has(to)
      ? Promise.reject(new Error("no answer"))
      : Promise.resolve({ status: ServingStatus.SERVING });
  const accounts = { ring: () => Promise.resolve(machines.ring()) };
  const readiness = new Readiness(accounts, [], { call } as unknown as Transport, () => {});
  frontEnd.outageWatch.start(() => readiness.reachesOwner(), 5000);
  const ask = (...lines: string[]) => machines.ask(redis.connect(), ...lines);
  return { machines, frontEnd, redis, sentinel, down, ask };
}

Deno.test("outage: health checks fail after the timeout, although standbys answer, and pass at once after it", async () => {
  const { machines, down, ask } = await watched();
  down.add("10.0.0.1:9666");
  await machines.pass(4000);
  assertEquals(await ask("PING"), "+PONG");
  await machines.pass(3000);
  for (const line of ["PING", "INFO", "INFO server", "INFO replication", "ROLE"]) {
    assertMatch(await ask(line), FAILED);
  }
  assertMatch(await ask("INFO clients"), /connected_clients:/);
  assertMatch(await ask("SUBSCRIBE +switch-master", "PING"), / pong/);
  assertMatch(await ask("HELLO 3", "SUBSCRIBE news", "PING"), / news :1 -TRYAGAIN /);
  machines.failOver();
  assertEquals(await ask("PING"), "+PONG");
});

Deno.test("outage: each cause of a mismatch is logged once, so a vague one does not hide the exact one", async () => {
  const causes = [
    new UnreachableError("it closes the connection", { isWrongPort: true }),
    new UnreachableError("no reply in time"),
    new UnreachableError("it uses TLS", { isTlsMismatch: true }),
  ];
  const failures = [...causes, ...causes];
  const transport = { call: () => Promise.reject(failures.shift()) } as unknown as Transport;
  const logged: string[] = [];
  const accounts = { ring: () => Promise.resolve(undefined) };
  const readiness = new Readiness(accounts, ["10.0.0.1:9666"], transport, (_, line) => logged.push(line));
  while (failures.length > 0) assertEquals(await readiness.reachesOwner(), false);
  assertEquals(logged, ["it closes the connection", "it uses TLS"]);
});

Deno.test("outage: short failures do not add up, and a hang of the front end itself is none", async () => {
  const { machines, down, ask } = await watched();
  for (let i = 0; i < 3; i++) {
    down.add("10.0.0.1:9666");
    await machines.pass(1500);
    machines.clock.advance(60_000);
    await machines.pass(100);
    assertEquals(await ask("PING"), "+PONG");
    down.clear();
    await machines.pass(2000);
  }
});

Deno.test("outage: the Sentinel port answers, roles are still stated, and ioredis is closed without an error", async () => {
  const { machines, redis, sentinel, down, ask } = await watched({ sentinelPort: 26379 });
  down.add("10.0.0.1:9666");
  machines.delaysMs.set(1, Infinity);
  await machines.pass(7000);
  assertEquals(await machines.ask(sentinel.connect(), "PING"), "+PONG");
  assertMatch(await ask("INFO replication"), /role:slave .*master_link_status:down/);
  const ioredis = redis.connect();
  assertEquals(await machines.ask(ioredis, "CLIENT SETINFO LIB-NAME ioredis", "INFO"), "+OK");
  assert(ioredis.isClosed);
});

Deno.test("outage: ioredis gets no error either if the outage begins during its INFO", async () => {
  const { machines, frontEnd, redis, down } = await watched();
  down.add("10.0.0.1:9666");
  // The section on memory comes before that on replication, which fails in an outage.
  const memoryBytes = () => {
    frontEnd.outageWatch.isOutage = true;
    return 1;
  };
  Object.defineProperty(frontEnd, "process", { value: { ...frontEnd.process, memoryBytes } });
  const ioredis = redis.connect();
  assertEquals(
    await machines.ask(ioredis, "CLIENT SETINFO LIB-NAME ioredis", "INFO server memory replication"),
    "+OK",
  );
  assert(ioredis.isClosed);
});
