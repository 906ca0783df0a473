/** A file system in a file, which can lose all that has not been fsynced, as a disk does when its power fails. */

import { run } from "./system.ts";

/** The file is sparse. */
const BYTES = 2 ** 31;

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

  [Symbol.dispose](): void {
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
  for (const path of paths.filter((each) => each.startsWith(`${directory}/`))) run("umount", "--lazy", path);
}
