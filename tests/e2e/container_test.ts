/** kv finds the memory limit of its container. Each server sees made-up control groups, in a mount namespace of its own. */

import { assertEquals } from "@std/assert";
import { needs } from "../runner/tools.ts";
import { loopbackPlaces, Peers } from "./harness/peers.ts";
import { freePort } from "./harness/ports.ts";
import { TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";

const GIB = 2 ** 30;
const CONTAINER_MODULE = import.meta.resolve("../../core/platform/memory/container.ts");

interface Layout {
  /** The text of /proc/self/cgroup. */
  readonly groups: string;
  /** By their paths below /sys/fs/cgroup. The lowest limit is always 1 GiB. */
  readonly files: Readonly<Record<string, string | number>>;
}

const LAYOUTS: Readonly<Record<string, Layout>> = {
  "version 1, where Docker mounts the container's group at the top": {
    groups: "5:cpu,cpuacct:/docker/c0ffee\n4:memory:/docker/c0ffee\n0::/\n",
    files: { "memory/memory.limit_in_bytes": GIB },
  },
  "version 2, where a parent has the lowest limit": {
    groups: "0::/pods/pod 7/kv\n",
    files: { "pods/memory.max": 2 * GIB, "pods/pod 7/memory.max": GIB, "pods/pod 7/kv/memory.max": "max" },
  },
  "version 2, where systemd has set MemoryHigh": {
    groups: "0::/\n",
    files: { "memory.max": "max", "memory.high": GIB },
  },
};

/** The start script and the runtime replace the shell, so they have its process ID. */
const ENTER =
  `mount --bind "$0/mount" /sys/fs/cgroup && mount --bind "$0/groups" /proc/$$/cgroup && exec "$@"`;

/** Writes the made-up control groups, and returns the command that runs a program among them. */
async function containerIn(directory: TempDirectory, { groups, files }: Layout): Promise<string[]> {
  await Deno.writeTextFile(`${directory.path}/groups`, groups);
  for (const [path, limit] of Object.entries(files)) {
    const file = `${directory.path}/mount/${path}`;
    await Deno.mkdir(file.slice(0, file.lastIndexOf("/")), { recursive: true });
    await Deno.writeTextFile(file, `${limit}\n`);
  }
  return ["unshare", "--mount", "--propagation", "private", "sh", "-c", ENTER, directory.path];
}

for (const [name, layout] of Object.entries(LAYOUTS)) {
  Deno.test(`container: the budget follows the limit of cgroup ${name}`, needs("mount"), async () => {
    await using directory = await TempDirectory.make();
    const http = `127.0.0.1:${freePort()}`;
    const via = await containerIn(directory, layout);
    const flags = ["--dir", directory.path, "--port", `${freePort()}`, "--http", http];
    await using server = new ServerMachine([...flags, "--addr", `127.0.0.1:${freePort()}`], { via });
    await server.ask("PING");
    const metrics = await (await fetch(`http://${http}/metrics`)).text();
    assertEquals(Number(/^kv_memory_limit_bytes\S* (\d+)$/m.exec(metrics)?.[1]), 0.75 * GIB);

    // A compiled kv has no start script, and asks a shell. This shows that way with every kind of kv.
    const program = `import { containerBytes } from "${CONTAINER_MODULE}"; console.log(containerBytes())`;
    const deno = ["env", "-u", "KV_MEMORY_LIMITS", "NO_COLOR=1", Deno.execPath(), "eval", program];
    const { stdout } = await new Deno.Command(via[0]!, { args: [...via.slice(1), ...deno] }).output();
    assertEquals(Number(new TextDecoder().decode(stdout)), GIB);
  });
}

Deno.test(
  "container: with peers, the default budget leaves room for Java",
  needs("mount", "zookeeper"),
  async () => {
    await using directory = await TempDirectory.make();
    const via = await containerIn(directory, { groups: "0::/\n", files: { "memory.max": GIB } });
    await using peers = await Peers.prepare(loopbackPlaces(), {
      directory: directory.path,
      via,
      memoryBytesMax: "0",
    });
    const { servers } = await peers.start();
    const budgets = new Set(servers.flatMap(({ reply }) => reply?.memoryBytesMax ?? []));
    assertEquals(budgets, new Set([696 * 2 ** 20]));
  },
);
