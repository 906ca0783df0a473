/** Containers of the engine, which disposal removes. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { eventually, settles } from "../e2e/harness/process.ts";
import { type Engine, IMAGE } from "./engine.ts";

export class Container implements AsyncDisposable {
  private constructor(private readonly engine: Engine, readonly id: string) {}

  /** @param words those of `docker run` */
  static async run(engine: Engine, words: readonly string[]): Promise<Container> {
    return new Container(engine, await engine.docker("run", "--detach", ...words));
  }

  /** Runs a container, and waits until the image's health check passes. */
  static async healthy(engine: Engine, words: readonly string[]): Promise<Container> {
    await using cleanup = new AsyncDisposableStack();
    const container = cleanup.use(await Container.run(engine, words));
    await container.becomesHealthy();
    cleanup.move();
    return container;
  }

  async becomesHealthy(): Promise<void> {
    const state = await eventually("the container is healthy, or has ended", async () => {
      const state = await this.#inspect("{{.State.Status}} {{.State.Health.Status}}");
      return state === "running starting" ? undefined : state;
    }, 1000).catch(String);
    assertEquals(state, "running healthy", await this.log());
  }

  sh(script: string): Promise<string> {
    return this.engine.docker("exec", this.id, "sh", "-c", script);
  }

  cli(...words: string[]): Promise<string> {
    return this.engine.docker("exec", this.id, "redis-cli", ...words);
  }

  /** Sends a command from another container, and returns the reply or the error. */
  async askFromOutside(...words: string[]): Promise<string> {
    const address = await this.#inspect("{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}");
    const { out, err } = await this.engine.attempt(
      `docker run --rm ${IMAGE} redis-cli "$@"`,
      "-h",
      address,
      ...words,
    );
    return out + err;
  }

  /** Writes this many short keys at full speed. The client shares the container's network, but not its memory. */
  async load(keys: number, login: readonly string[] = []): Promise<void> {
    const script = `seq -f 'SET key:%.0f value' ${keys} | redis-cli --pipe --pipe-timeout 0 "$@"`;
    const client = ["run", "--rm", `--network=container:${this.id}`, IMAGE];
    const report = await this.engine.docker(...client, "sh", "-c", script, "sh", ...login);
    assertMatch(report, new RegExp(`errors: 0, replies: ${keys}$`));
  }

  /** The ID of the user as whom the container's first process runs, and so the server. */
  user(): Promise<string> {
    return this.sh("stat --format=%u /proc/1");
  }

  log(): Promise<string> {
    return this.engine.run('docker logs "$1" 2>&1', this.id);
  }

  /** Stops the container, which must still run, and returns its exit code. */
  async stop(): Promise<number> {
    assertEquals(await this.#inspect("{{.State.Status}}"), "running", await this.log());
    await this.engine.run('docker stop -t 120 "$1"', this.id);
    return Number(await this.#inspect("{{.State.ExitCode}}"));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.engine.docker("rm", "--force", "--volumes", this.id);
  }

  #inspect(format: string): Promise<string> {
    return this.engine.docker("inspect", `--format=${format}`, this.id);
  }
}

export interface Peers extends AsyncDisposable {
  readonly servers: readonly Container[];
  /** Checks the cluster's verdict, and that the kernel has killed no process of any server, such as its Java. */
  assertHealthy(environment?: string): Promise<void>;
}

/** Starts three servers whose names have only IPv6 addresses. `options` are those of `docker run`. */
export async function startPeers(
  engine: Engine,
  options: readonly string[],
  flags: readonly string[],
): Promise<Peers> {
  await using cleanup = new AsyncDisposableStack();
  const network = await engine.docker(
    "network",
    "create",
    "--ipv6",
    "--subnet=fd6b:76::/64",
    "kv-test-peers",
  );
  cleanup.defer(async () => void await engine.docker("network", "rm", network));
  const names = ["a", "b", "c"];
  const hosts = names.map((name) => `--add-host=${name}:fd6b:76::${name}`);
  const servers: Container[] = [];
  for (const name of names) {
    const place = [`--network=${network}`, `--ip6=fd6b:76::${name}`, ...hosts];
    const command = ["server", `--advertise=${name}`, `--peers=${names.join()}`, ...flags];
    servers.push(cleanup.use(await Container.run(engine, [...place, ...options, IMAGE, ...command])));
  }
  for (const server of servers) await server.becomesHealthy();
  const owned = cleanup.move();
  return {
    servers,
    async assertHealthy(environment = "") {
      // The command would not fit beside a server that has the least memory.
      const client = `docker run --rm --network=container:${servers[0]!.id} ${
        environment && `--env=${environment}`
      }`;
      const status = `${client} --volumes-from=${servers[0]!.id}:ro ${IMAGE} status`;
      await settles(
        "it is healthy",
        async () => assertMatch(await engine.run(status), /^verdict: healthy/),
        2000,
      );
      for (const server of servers) {
        const events = await server.sh(
          "cd /sys/fs/cgroup; cat memory/memory.oom_control memory.events || true",
        );
        assert(/^oom_kill 0$/m.test(events), events);
      }
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}
