/** Which directives keep a caller from the Redis port, by the address that it has reached. */

import { assertEquals, assertMatch } from "@std/assert";
import { confOf } from "../../../core/host/conf/conf.ts";
import { readDirectives } from "../../../commands/server/arguments.ts";
import { barrierAt, GrpcPorts } from "../../../core/host/server/grpc_ports.ts";
import type { Plan } from "../../../core/host/server/plan.ts";
import { FlagValues } from "../../../commands/framework/command.ts";
import { serverCommand } from "../../../commands/server.ts";
import { Credentials } from "../../../core/cluster/credentials.ts";
import { ParameterStore } from "../../../core/frontend/config/store.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import type { Machine } from "../../../core/server/machine.ts";

async function planWith(line: string): Promise<Plan> {
  const read = confOf(await readDirectives(line.split(" "), { stdin: () => ReadableStream.from([]) }));
  return {
    ...read,
    typed: {},
    flags: new FlagValues(serverCommand.flags, {}),
    config: defaultConfig(),
    parameters: new ParameterStore(read.given),
    credentials: new Credentials(undefined, false, "secret"),
  } as unknown as Plan;
}

/** The credentials of a standalone server whose gRPC port is at this address. */
async function credentialsAt(address: string, line: string): Promise<Credentials> {
  const plan = await planWith(line);
  new GrpcPorts(plan, { node: { address } } as Machine, false);
  return plan.credentials;
}

Deno.test("gRPC ports: bind keeps out who arrives at another address of the network", async () => {
  const cases = [
    ["127.0.0.1 -::1", "10.0.0.1"],
    ["localhost", "db1"],
    ["10.0.0.1", "10.0.0.2"],
    ["10.0.0.1", "::ffff:10.0.0.2"],
    ["*", "fd00::1"],
  ] as const;
  for (const [bind, host] of cases) {
    assertMatch(
      barrierAt(await planWith(`--bind ${bind}`), host) ?? "",
      /^bind does not name/,
      `${bind}: ${host}`,
    );
  }
  assertMatch(
    (await credentialsAt("10.0.0.1:9666", "--bind 127.0.0.1")).barrier ?? "",
    /^bind does not name/,
  );
});

Deno.test("gRPC ports: bind keeps out nobody who can reach one of its addresses", async () => {
  const cases = [
    ["10.0.0.1", "127.0.0.1"],
    ["10.0.0.1", "::ffff:127.0.0.1"],
    ["10.0.0.1", "::ffff:10.0.0.1"],
    ["* -::*", "fd00::1"],
    ["0.0.0.0", "10.0.0.1"],
    ["db1", "10.0.0.1"],
  ] as const;
  for (const [bind, host] of cases) {
    assertEquals(barrierAt(await planWith(`--bind ${bind}`), host), undefined, `${bind}: ${host}`);
  }
});

Deno.test("gRPC ports: they need a login if protected mode leaves no address to a client without one", async () => {
  const needsLogin = async (line: string) => (await credentialsAt("127.0.0.1:9666", line)).needsLogin;
  assertEquals(await needsLogin("--bind 10.0.0.1"), true);
  assertEquals(await needsLogin("--bind 10.0.0.1 --protected-mode no"), false);
  assertEquals(await needsLogin("--bind 10.0.0.1 127.0.0.1"), false);
});
