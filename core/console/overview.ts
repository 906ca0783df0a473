/** The cluster as the console's first view shows it. */

import type { NodeRow, Overview, ServerRow, Transfer } from "./api.ts";
import type { Past } from "./past.ts";
import { healthOf } from "./health.ts";
import type { ClusterStatus, ServerStatus } from "../client/api.ts";
import { VERSION } from "../platform/version.ts";
import { splitAddress, withHost } from "../platform/address.ts";
import type { Address } from "../platform/ports.ts";
import { placementOf } from "../ring/placement.ts";
import { membersOf, type NodeRef, type Ring, sameRef, zoneOf } from "../ring/ring.ts";
import type { Traffic } from "../../proto/gen/kv/v1/kv.ts";

/** A port for Redis clients. */
export interface RedisEndpoint {
  readonly address: Address;
  readonly hasTls: boolean;
}

/** What the status does not say about reaching the cluster. */
export interface Reach {
  readonly hasTls: boolean;
  /** The port of this process. */
  readonly redis: RedisEndpoint | undefined;
  /** The host at which the browser has reached this process. */
  readonly host: string;
}

const sum = (numbers: readonly number[]) => numbers.reduce((total, each) => total + each, 0);

export function overviewOf(status: ClusterStatus, past: Past, reach: Reach, nowMs: number): Overview {
  const { ring, servers } = status;
  const { state, problems } = healthOf(ring, servers);
  const rows = ring === undefined ? [] : nodeRows(ring, servers, past);
  const places = new Map(rows.map(({ id }, i) => [id, i]));
  const placeOf = (ref: NodeRef | undefined) => places.get(ref?.id ?? "") ?? -1;
  const served = new Set(
    servers.flatMap(({ reply }) => reply?.slots ?? []).filter(({ serving }) => serving).map(({ slot }) =>
      slot
    ),
  );
  const masters = servers.filter(({ node, standby }) => node === undefined && !standby)
    .sort((a, b) => a.address < b.address ? -1 : 1);
  const lost = past.lostMasters.all;
  // The verdict names silent masters only when too few are left.
  const dead = lost.filter(({ address }) =>
    problems.every(({ what }) => !what.split(/[ ,()]/).includes(address))
  ).map(({ address }) => (
    { what: `master ${address} has stopped answering`, todo: "start it again, or another one with kv master" }
  ));
  const gone = lost.filter(({ address }) => masters.every((master) => master.address !== address));
  const traffics = servers.flatMap(({ reply }) => reply?.traffic ?? []);
  const rate = (of: (traffic: Traffic) => readonly number[]) =>
    sum(traffics.map((traffic) => 1000 * (of(traffic).at(-1) ?? 0) / traffic.stepMs));
  return {
    nowMs,
    version: VERSION,
    verdict: { state, problems: [...problems, ...dead].map(({ what, todo }) => ({ what, todo })) },
    nodes: rows.map(({ row }) => row),
    masters: [...masters, ...gone].map(masterRow),
    slots: (ring?.slots ?? []).map(({ owner, isr }, slot) => ({
      owner: placeOf(owner),
      followers: isr.filter(({ id }) => id !== owner?.id).map(placeOf).filter((place) => place >= 0).sort((
        a,
        b,
      ) => a - b),
      isServed: served.has(slot),
    })),
    copies: ring?.copies ?? 0,
    totals: {
      reads: rate(({ reads }) => reads),
      writes: rate(({ writes }) => writes),
      p99Ms: Math.max(0, ...traffics.map(({ slowMs }) => slowMs.at(-1) ?? 0)),
    },
    events: past.events(nowMs),
    connect: connectLines(masters.length > 0 ? masters : servers, servers, reach),
  };
}

const SILENT = { state: "no answer", tone: "bad" } as const;

function masterRow({ address, reply }: ServerStatus): ServerRow {
  const state = reply === undefined
    ? SILENT
    : reply.halted !== ""
    ? { state: "halted", tone: "bad" } as const
    : reply.active
    ? { state: "active", tone: "good" } as const
    : { state: "waiting", tone: "plain" } as const;
  return {
    name: "master",
    address,
    role: "master",
    ...state,
    version: reply?.version,
    uptimeMs: reply?.uptimeMs,
  };
}

/** By name, so that a node keeps its row when its role changes. */
function nodeRows(ring: Ring, servers: readonly ServerStatus[], past: Past): { id: string; row: NodeRow }[] {
  const { copies } = placementOf(ring);
  return membersOf(ring).map((member) => {
    const { ref, address, leaving, standIn } = member;
    const { reply, sync, standby } = servers.find((server) => server.address === address && server.sync) ??
      {};
    const has = (refs: readonly NodeRef[]) => refs.some((each) => sameRef(each, ref));
    const isBehind = ring.slots.some(({ owner, isr }, slot) =>
      owner !== undefined && has(copies[slot]!) && !has(isr)
    );
    const transfer = transferTo(ref, servers);
    const states: [boolean, Pick<ServerRow, "state" | "tone">][] = [
      [reply === undefined, SILENT],
      [!sameRef(reply?.node, ref), { state: "restarting", tone: "warn" }],
      [reply?.refusesWrites !== "", { state: "refuses writes", tone: "bad" }],
      [member.unfit !== undefined, { state: `unfit: ${member.unfit?.replace("-", " ")}`, tone: "warn" }],
      [reply?.slots.some(({ serving }) => !serving) ?? false, { state: "not serving all", tone: "warn" }],
      [leaving, { state: "draining", tone: "warn" }],
      [isBehind || transfer !== undefined, { state: "catching up", tone: "warn" }],
      [true, { state: sync?.owned ? "serving" : "in sync", tone: "good" }],
    ];
    const row: NodeRow = {
      name: past.nameOf(ref.id, address),
      address,
      role: standby ? "standby" : standIn ? "data, stand-in" : "data",
      ...states.find(([holds]) => holds)![1],
      color: past.colorOf(ref.id),
      zone: zoneOf(member),
      owned: sync?.owned ?? 0,
      followed: sync?.followed ?? 0,
      version: reply?.version,
      uptimeMs: reply?.uptimeMs,
      keys: reply && sum(reply.slots.map(({ keys }) => keys)),
      storedBytes: reply?.storedBytes,
      freeBytes: reply?.freeBytes,
      memoryShare: reply?.memoryBytesMax && (reply.memoryBytes ?? 0) / reply.memoryBytesMax,
      transfer,
    };
    return { id: ref.id, row };
  }).sort((a, b) => a.row.name.localeCompare(b.row.name, "en", { numeric: true }));
}

function transferTo({ id }: NodeRef, servers: readonly ServerStatus[]): Transfer | undefined {
  const all = servers.flatMap(({ reply }) => reply?.followers ?? [])
    .flatMap(({ node, transfer }) => node?.id === id ? transfer ?? [] : []);
  if (all.length === 0) return undefined;
  const total = (field: keyof Transfer) => sum(all.map((transfer) => transfer[field]));
  return {
    slots: total("slots"),
    bytesSent: total("bytesSent"),
    bytesLeft: total("bytesLeft"),
    bytesPerSecond: total("bytesPerSecond"),
  };
}

/** The lines go into a shell. */
function word(text: string): string {
  return /^[\w.,:-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

function connectLines(
  entries: readonly ServerStatus[],
  servers: readonly ServerStatus[],
  reach: Reach,
): Overview["connect"] {
  const { hasTls } = reach;
  const addresses = entries.map(({ address }) => address).join(",");
  const ofNodes = servers.flatMap(({ address, reply }) =>
    reply?.redis === undefined ? [] : [{ address: withHost(reply.redis, splitAddress(address).host), hasTls }]
  );
  const redis = reach.redis === undefined
    ? ofNodes[0]
    : { ...reach.redis, address: withHost(reach.redis.address, reach.host) };
  const options = hasTls ? ', { tls: "CERT_DIR", token: "TOKEN" }' : "";
  return [
    redis === undefined
      ? {
        title: "Redis clients: first start a front end",
        text: `kv redis --addr ${word(addresses)}${hasTls ? " --tls CERT_DIR" : ""}`,
      }
      : { title: "Redis clients", text: redisCliLine(redis) },
    {
      title: "The kv command",
      text: `export KV_ADDR=${word(addresses)}${hasTls ? " KV_TLS=CERT_DIR KV_TOKEN=TOKEN" : ""}`,
    },
    {
      title: "JavaScript and TypeScript",
      text: `import { connect } from "kv-client";\nconst kv = connect(${
        JSON.stringify(addresses)
      }${options});`,
    },
  ];
}

function redisCliLine({ address, hasTls }: RedisEndpoint): string {
  const { host, port } = splitAddress(address);
  return `redis-cli -h ${word(host)} -p ${port}${hasTls ? " --tls --cacert CERT_DIR/ca.crt --askpass" : ""}`;
}
