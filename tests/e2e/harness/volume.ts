/** A file system in a file, which can lose all that has not been fsynced, as a disk does when its power fails. */

import { run } from "./system.ts";

/** The file is sparse. */
const BYTES = 2 ** 31;
/** What a full volume has left. That is less than kv's default reserve. */
const LEFT_BYTES = 60 << 20;

export class Volume implements Disposable {
  readonly #image: string;

  /** Creates the directory, and mounts an empty ext4 there. */
  constructor(readonly path: string) {
    this.#image = `${path}.image`;
    Deno.mkdirSync(path);
    Deno.writeFileSync(this.#image, new Uint8Array());
    Deno.truncateSync(this.#image, BYTES);
    run("mkfs.ext4", "-q", this.#image);
    this.#mount();
  }

  /** From now on nothing reaches the disk, not even the file system's journal. The command also works on ext4. */
  cutPower(): void {
    run("xfs_io", "-x", "-c", "shutdown", this.path);
  }

  /** Mounts what has reached the disk. */
  restorePower(): void {
    run("umount", "--lazy", this.path);
    this.#mount();
  }

  /** Blocks all writes and fsyncs until {@link thaw}. A process that waits for one cannot be killed meanwhile. */
  freeze(): void {
    run("fsfreeze", "--freeze", this.path);
  }

  thaw(): void {
    thaw(this.path);
  }

  /** Takes nearly all free space until {@link unfill}, as another program would. */
  fill(): void {
    const freeBytes = Number(run("df", "--output=avail", "--block-size=1", this.path).split("\n")[1]);
    run("fallocate", "--length", String(freeBytes - LEFT_BYTES), `${this.path}/ballast`);
  }

  unfill(): void {
    Deno.removeSync(`${this.path}/ballast`);
  }

  [Symbol.dispose](): void {
    this.thaw();
    run("umount", "--lazy", this.path);
  }

  /** `mount -o loop` would use the former device again, and with it a file system that is shut down but still open. */
  #mount(): void {
    const device = run("losetup", "--find", "--show", this.#image).trim();
    try {
      run("mount", device, this.path);
    } finally {
      // The kernel frees the device when its file system has been unmounted.
      run("losetup", "--detach", device);
    }
  }
}

/** For the volumes of a process that was killed. */
export function unmountBelow(directory: string): void {
  const paths = run("findmnt", "--list", "--noheadings", "--output", "TARGET").split("\n");
  for (const path of paths.filter((each) => each.startsWith(`${directory}/`))) {
    thaw(path);
    run("umount", "--lazy", path);
  }
}

/** The command fails if the file system is not frozen. */
function thaw(path: string): void {
  run("sh", "-c", 'fsfreeze --unfreeze "$0" || true', path);
}
