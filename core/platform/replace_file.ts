/** Reads and atomically replaces whole files through the disk port. */

import { type Disk, DiskError } from "./ports.ts";

/**
 * Replaces a whole file by these parts, and awaits `rest` after each. After a crash at any moment it has the old content or the
 * new one.
 */
export async function replaceFile(
  disk: Disk,
  directory: string,
  name: string,
  parts: Iterable<Uint8Array>,
  rest: () => Promise<void> = () => Promise.resolve(),
): Promise<void> {
  const path = `${directory}/${name}`;
  const file = disk.open(`${path}.new`, "if-missing");
  let isWhole = false;
  try {
    file.truncate(0);
    let offset = 0;
    for (const part of parts) {
      file.write(part, offset);
      offset += part.length;
      await rest();
    }
    await file.sync();
    isWhole = true;
  } finally {
    file.close();
    // The disk may be full, so free the space.
    if (!isWhole) disk.remove(`${path}.new`);
  }
  await disk.rename(`${path}.new`, path);
  await disk.syncDirectory(directory);
}

/**
 * Replaces a whole file atomically, like {@link replaceFile}, but blocks. It is for small files that are hardly ever
 * written.
 */
export function replaceFileNow(
  disk: Disk,
  directory: string,
  name: string,
  content: Uint8Array,
): void {
  const path = `${directory}/${name}`;
  const file = disk.open(`${path}.new`, "if-missing");
  try {
    file.truncate(0);
    file.write(content, 0);
    file.syncNow();
  } finally {
    file.close();
  }
  disk.renameNow(`${path}.new`, path);
  disk.syncDirectoryNow(directory);
}

/** The content of a file; undefined if there is none. */
export function readWhole(disk: Disk, path: string): Uint8Array | undefined {
  let file;
  try {
    file = disk.open(path, "never");
  } catch (error) {
    if (error instanceof DiskError && error.fault === "not-found") return undefined;
    throw error;
  }
  try {
    const bytes = new Uint8Array(file.sizeBytes());
    return bytes.subarray(0, file.read(bytes, 0));
  } finally {
    file.close();
  }
}
