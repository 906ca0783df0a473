/** How the file descriptors of a process are shared out. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { fitMaxClients } from "../../../core/host/redis/max_clients.ts";
import { ParameterStore } from "../../../core/frontend/config/store.ts";
import { Descriptors, type PortKind } from "../../../core/platform/descriptors.ts";

const LIMIT = 1024;
/** What an idle server and one new thread take. */
const RUNTIME = 64;

/** Connects until the port refuses. The set has the numbers of the connections that are open. */
function crowd(descriptors: Descriptors, kind: PortKind): Set<number> {
  const open = new Set<number>();
  for (let number = 0; descriptors.admit(kind, () => open.delete(number)) !== undefined; number++) {
    assert(number < LIMIT, "the port admits more connections than there are descriptors");
    open.add(number);
  }
  return open;
}

Deno.test("descriptors: Redis clients leave room for other ports, and all make way for files", () => {
  const descriptors = new Descriptors(LIMIT);
  const promised = descriptors.redisClientsMax;
  const redis = crowd(descriptors, "redis");
  const other = crowd(descriptors, "other");
  assert(redis.size > promised && other.size >= 64, `${promised} ${redis.size} ${other.size}`);
  assertEquals([descriptors.takeLosses(), descriptors.takeLosses()], [2, 0]);
  const others = other.size;
  for (let files = 1; files <= 700; files++) {
    descriptors.fileOpened();
    assert(files + redis.size + other.size + RUNTIME <= LIMIT, `with ${files} files`);
  }
  assertEquals([redis.has(0), redis.has(promised), other.size], [true, false, others]);

  assertEquals(crowd(descriptors, "redis").size, 0);
  for (let files = 0; files < 700; files++) descriptors.fileClosed();
  assert(crowd(descriptors, "redis").size > 500);
});

Deno.test("descriptors: a closed connection makes room, and an unknown limit refuses nobody", () => {
  const descriptors = new Descriptors(LIMIT);
  for (let i = 0; i < 2 * LIMIT; i++) descriptors.admit("redis", () => {})!();
  const unlimited = new Descriptors(Infinity);
  for (let i = 0; i < 20_000; i++) assert(unlimited.admit("redis", () => {}));
  assertEquals(descriptors.takeLosses() + unlimited.takeLosses(), 0);
});

Deno.test("descriptors: maxclients is lowered to fit, with advice that works", () => {
  const logged: string[] = [];
  const fitted = (limit: number) => {
    const parameters = new ParameterStore();
    fitMaxClients(parameters, new Descriptors(limit), (_, message) => void logged.push(message));
    return parameters;
  };
  const parameters = fitted(LIMIT);
  const most = parameters.get("maxclients");
  assertMatch(logged.join(), new RegExp(`lowered from 10000 to ${most}, .* only 1024 files`));
  assertEquals([parameters.given, parameters.objectionTo({ maxclients: most })], [{}, undefined]);
  assertMatch(parameters.objectionTo({ maxclients: most + 1 })!.problem, new RegExp(`try with ${most}$`));
  const advised = Number(/\d+$/.exec(logged[0]!));
  assertEquals([fitted(advised).get("maxclients"), logged.length], [10_000, 1]);
});
