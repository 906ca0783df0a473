/** A front end on a simulated cluster, with clients that pipe commands and leave. */

import { type Discover, discoverSelf, type Topology } from "../../../core/frontend/topology/discovery.ts";
import type { Placement } from "../../../core/frontend/flow/hang_guard.ts";
import { startFrontEnd } from "../../../core/frontend/start.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";
import type { Sockets } from "../../../core/platform/sockets.ts";
import { world } from "../router/world.ts";
import { TestClient } from "./front_world.ts";

/** A front end on the client machine of a simulated cluster. Its own timeout is too long to end any command. */
export async function scene(
  placement: Placement,
  {
    timeoutMs = 60_000,
    beginsCutOff = false,
    hasOthers = false,
    config = {} as Parameters<typeof world>[0],
  } = {},
) {
  const base = await world({ msn: 1, ...config });
  const { ports, stage } = base;
  const { network, nodes, masters, clients } = stage.cluster;
  const machine = clients[0]!;
  const cutOff = () => [...nodes, ...masters].forEach(({ name }) => network.cut(machine.name, name));
  /** Whom lookups find as the primary. The next `lookupsInVain` of them find none. */
  const primary = { isSelf: true, lookupsInVain: 0 };
  /** What else lookups find. */
  const topology: Partial<Topology> = {};
  const discover: Discover = async () => {
    const found = await discoverSelf(() => Promise.resolve(primary.lookupsInVain-- <= 0))();
    return { ...found, ...topology, primary: found.primary && { ...found.primary, isSelf: primary.isSelf } };
  };
  let accept: Parameters<Sockets["listen"]>[1];
  const listen: Sockets["listen"] = (address, given) => {
    accept = given;
    return Promise.resolve({ address, close: () => Promise.resolve() });
  };
  if (beginsCutOff) cutOff();
  const frontEnd = await startFrontEnd({
    ...ports,
    sockets: { listen } as Sockets,
    address: "a:6379",
    transportOf: () => ports.transport,
    timeoutMs,
    placement,
    sentinel: { name: "mymaster", discover, hasOthers },
  });
  await frontEnd.sentinel.lookUp();
  /** New connections are known to have reached the machine after `drainedMs`. */
  const backlog = { drainedMs: -Infinity };
  /** Connects, and sends these commands. */
  const connect = (...lines: string[]) => {
    const { drainedMs } = backlog;
    const client = Object.assign(new TestClient("a:1"), { isNewerThan: (ms: number) => drainedMs >= ms });
    client.receiver = accept(client);
    send(client, ...lines);
    return client;
  };
  if (!beginsCutOff) {
    connect("set warm 1");
    await stage.pass(500);
  }
  /** What a test does right afterwards is what has waited in the sockets. */
  const hang = async (ms: number, how: "paused" | "suspended" = "paused") => {
    machine.pause(how);
    stage.cluster.scheduler.after(ms, () => {});
    await stage.pass(ms);
    machine.resume();
  };
  /** Ends all faults, and returns the elements of the list `q`. */
  const outcome = async () => {
    network.healAll();
    await stage.pass(8000);
    return await base.call("lrange q 0 -1");
  };
  return { ...base, frontEnd, machine, primary, topology, backlog, connect, cutOff, hang, outcome };
}

export function send(client: TestClient, ...lines: string[]): void {
  if (lines.length > 0) client.receiver.data(bytesFromBinary(lines.map((line) => `${line}\r\n`).join("")));
}

export function leave(client: TestClient): void {
  client.receiver.ended!();
}
