/** The command lines that the systemd units and the Containerfile ship, moved below a directory of the test. */

import { assert, assertEquals } from "@std/assert";
import { freePort } from "./ports.ts";
import { KvProcess, kvProgram, runKv } from "./process.ts";

const SCRIPTS = `${import.meta.dirname}/../../../scripts`;
const INSTALLED = "/usr/local/bin/kv";
/** These make systemd give up on a start, or on restarts. */
const START_LIMITS = /^(Type=(?!simple|exec)|WatchdogSec=|ExecStartP|StartLimitIntervalSec=(?!0$))/m;

/** The words of a unit's ExecStart. `name` is such as `kv-node@data`. */
export function unitCommand(name: string, root: string, given: Readonly<Record<string, string>>): string[] {
  const unit = Deno.readTextFileSync(`${SCRIPTS}/systemd/${name.replace(/@.*/, "@")}.service`);
  assertEquals(unit.match(START_LIMITS), null);
  const own = unit.matchAll(/^Environment=(\w+)=(.*)$/gm).map(([, name, value]) => [name!, value!] as const);
  const variables = { ...Object.fromEntries(own), ...given };
  return /^ExecStart=(.*)$/m.exec(unit)![1]!.replace(/\$(\w+)/, (_, variable) => variables[variable]!).split(
    " ",
  ).map((word) =>
    word.replaceAll("%i", name.split("@")[1] ?? "").replace(/^\/(etc|var)\//, `${root}/$1/`)
      .replaceAll(/\$\{(\w+)\}/g, (_, variable) => {
        assert(variable in variables, `${name} needs ${variable}`);
        return variables[variable]!;
      })
  );
}

/** A unit of kv, which keeps its addresses when it starts again. */
export class Unit {
  readonly address = `127.0.0.1:${freePort()}`;
  readonly #http = `127.0.0.1:${freePort()}`;

  constructor(readonly name: string, private readonly machine: Machine, private readonly masters = "") {}

  start(): KvProcess {
    const variables = { KV_LISTEN: this.address, KV_HTTP: this.#http, KV_ADDR: this.masters };
    const [program, ...args] = unitCommand(this.name, this.machine.root, variables);
    assertEquals(program, INSTALLED);
    return new KvProcess(args);
  }

  /** The status of an HTTP request. */
  async status(path: string, token = ""): Promise<number> {
    const { ca } = this.machine;
    const headers = { authorization: `Bearer ${token}` };
    using client = Deno.createHttpClient({ caCerts: ca === undefined ? [] : [ca] });
    const response = await fetch(`${ca === undefined ? "http" : "https"}://${this.#http}${path}`, {
      client,
      headers,
    });
    await response.body?.cancel();
    return response.status;
  }
}

/** The files of /etc/kv. */
export class Machine {
  readonly zooKeeperPort = freePort();
  readonly cfg: string;
  /** Undefined: no TLS. */
  ca: string | undefined;

  constructor(readonly root: string) {
    Deno.mkdirSync(`${root}/etc/kv`, { recursive: true });
    this.cfg = `${root}/etc/kv/cfg.yaml`;
    Deno.writeTextFileSync(this.cfg, `zk: ["127.0.0.1:${this.zooKeeperPort}"]\n`);
  }

  async useTls(): Promise<void> {
    const certs = `${this.root}/certs`;
    const read = (name: string) => Deno.readTextFileSync(`${certs}/node/${name}`);
    for (const kind of ["ca", "node"]) assertEquals((await runKv(["cert", kind, "--dir", certs])).code, 0);
    this.ca = read("ca.crt");
    Deno.writeTextFileSync(`${certs}/zoo.pem`, read("tls.key") + read("tls.crt"));
    Deno.writeTextFileSync(this.cfg, `tls: ${certs}/node\n`, { append: true });
  }

  startZooKeeper(): KvProcess {
    const { root, zooKeeperPort: port } = this;
    const listening = this.ca === undefined ? [`clientPort=${port}`, "clientPortAddress=127.0.0.1"] : [
      `secureClientPort=${port}`,
      "secureClientPortAddress=127.0.0.1",
      "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
      "ssl.hostnameVerification=false",
      `ssl.keyStore.location=${root}/certs/zoo.pem`,
      "ssl.trustStore.type=PEM",
      `ssl.trustStore.location=${root}/certs/ca.crt`,
    ];
    const lines = ["tickTime=500", `dataDir=${root}/zookeeper`, "admin.enableServer=false", ...listening];
    Deno.writeTextFileSync(`${root}/etc/kv/zoo.cfg`, lines.join("\n"));
    const [program, ...args] = unitCommand("kv-zookeeper", root, {});
    return new KvProcess(args, { program });
  }
}

/** Runs the image's default command in `volume`. `ports` replaces each exposed port. */
export function startContainer(
  volume: string,
  ports: Readonly<Record<string, number>>,
  password: string,
): KvProcess {
  const file = Deno.readTextFileSync(`${SCRIPTS}/container/Containerfile`);
  const line = (name: string) => new RegExp(`^${name} (.*)$`, "m").exec(file)![1]!;

  assertEquals([line("WORKDIR"), line("EXPOSE").split(" ")], [line("VOLUME"), Object.keys(ports)]);
  assertEquals(JSON.parse(line("ENTRYPOINT")), ["kv", "entrypoint"]);
  const words = (JSON.parse(line("CMD")) as string[]).map((word) =>
    word.replace(/(?<=:)\d+$/, (port) => `${ports[port]}`)
  );
  const script = Deno.readTextFileSync(`${SCRIPTS}/container/entrypoint.sh`)
    .replaceAll(/(?<=(0\.0\.0\.0|\]|\$host):)\d+/g, (port) => `${ports[port]}`)
    // A container has the default ports to itself, and a test has not.
    .replace(
      'set -- "$KV_SELF" "$@"',
      (start) => `${start} --addr 127.0.0.1: $([ $1 = up ] || echo --port ${ports[6379]})`,
    );
  return new KvProcess(["-c", script, "sh", ...words], {
    program: "sh",
    cwd: volume,
    via: ["env", `KV_SELF=${kvProgram}`, `KV_REDIS_PASSWORD=${password}`],
  });
}
