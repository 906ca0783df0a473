/** The image without a container engine: the Containerfile's steps run on Debian's base system, in a chroot. */

import { assertEquals } from "@std/assert";
import { existsSync } from "@std/fs";
import type { Host } from "./network.ts";
import { KvProcess, kvProgram, pause } from "./process.ts";

const PROJECT = `${import.meta.dirname}/../../..`;
const CONTAINERFILE = `${PROJECT}/scripts/container/Containerfile`;

/** Mounts what an engine gives a container. The arguments are the root, the volume, the directory and the command. */
const ENTER = `set -e; root=$1 volume=$2 directory=$3; shift 3
  mount -t proc proc "$root/proc"; mount --rbind /dev "$root/dev"; mount -t tmpfs tmpfs "$root/tmp"
  for file in hosts resolv.conf; do touch "$root/etc/$file"; mount --bind "/etc/$file" "$root/etc/$file"; done
  [ -z "$volume" ] || mount --bind "$volume" "$root/data"
  exec chroot "$root" env --chdir="$directory" --ignore-environment "$@"`;

/** The Containerfile's instructions, each as its keyword and the rest. */
function instructions(): [keyword: string, rest: string][] {
  const text = Deno.readTextFileSync(CONTAINERFILE).replaceAll("\\\n", "");
  return [...text.matchAll(/^([A-Z]+) (.*)$/gm)].map(([, keyword, rest]) => [keyword!, rest!]);
}

export interface Container {
  readonly host: Host;
  readonly volume: string;
  readonly environment?: readonly string[];
}

export class Image {
  readonly #environment = ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"];
  readonly #settings = new Map([["WORKDIR", "/"]]);

  private constructor(private readonly root: string) {}

  /** `root` must not exist. The program that is tested must be a packed one. */
  static async build(root: string): Promise<Image> {
    const image = new Image(root);
    for (const [keyword, rest] of instructions()) await image.#apply(keyword, rest);
    return image;
  }

  /** As `docker run`. Without words, it runs the default command. */
  run(container: Container, words: readonly string[] = []): KvProcess {
    const [entryPoint, command] = ["ENTRYPOINT", "CMD"].map((name) => JSON.parse(this.#settings.get(name)!));
    return this.exec(container, [...entryPoint, ...words.length > 0 ? words : command]);
  }

  /** As `docker exec`, or a health check. */
  exec({ host, volume, environment = [] }: Container, words: readonly string[]): KvProcess {
    return new KvProcess(this.#entering(volume, [...environment, ...words]), {
      program: "unshare",
      via: host.enter,
    });
  }

  #entering(volume: string, words: readonly string[]): string[] {
    const places = [this.root, volume, this.#settings.get("WORKDIR")!];
    return ["--mount", "sh", "-c", ENTER, "sh", ...places, ...this.#environment, ...words];
  }

  async #apply(keyword: string, rest: string): Promise<void> {
    if (keyword === "FROM") {
      await succeed("cp", ["--archive", await baseSystem(/^debian:(\w+)-slim$/.exec(rest)![1]!), this.root]);
    } else if (keyword === "RUN") {
      await succeed("unshare", this.#entering("", ["sh", "-c", rest]));
    } else if (keyword === "COPY") {
      const [source, target] = rest.split(" ");
      assertEquals(source, "kv");
      Deno.copyFileSync(kvProgram, `${this.root}${target}`);
    } else if (keyword === "ENV") {
      this.#environment.push(rest);
    } else {
      this.#settings.set(keyword, rest);
    }
  }
}

/** It is made once, and kept with the other tools. */
async function baseSystem(suite: string): Promise<string> {
  const path = `${PROJECT}/.tools/debian-${suite}`;
  if (existsSync(path)) return path;
  const draft = `${path}.${Deno.pid}`;
  const slim = ["doc", "man"].map((name) => `--dpkgopt=path-exclude=/usr/share/${name}/*`);
  await succeed("mmdebstrap", ["--variant=minbase", "--format=directory", ...slim, suite, draft]);
  Deno.renameSync(draft, path);
  return path;
}

async function succeed(program: string, args: readonly string[]): Promise<void> {
  await using process = new KvProcess(args, { program });
  // A download may take longer than any other wait, so only the runner's timeout applies.
  while (!process.hasEnded) await pause(500);
  assertEquals(await process.ended(), 0, process.out + process.err);
}
