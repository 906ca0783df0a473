/** Opens an archive in the real world. */

import { Keys } from "./format/keys.ts";
import { Archive } from "./reading/archive.ts";
import { DirectoryStore } from "./store/directory.ts";
import { parseLocation } from "./store/location.ts";
import type { Store } from "./store/store.ts";
import { KvError } from "../platform/errors.ts";
import { systemSharedFiles } from "../platform/shared_files.ts";
import { systemClock, systemRandom } from "../platform/system.ts";
import { readTextFile } from "../platform/text_input.ts";

/** It does not contact the store yet. @throws KvError `invalid` */
export function openStore(url: string): Store {
  const location = parseLocation(url);
  if (location.kind === "s3") throw new KvError("invalid", "an archive must be a directory");
  const world = { clock: systemClock, random: systemRandom, files: systemSharedFiles };
  return new DirectoryStore(world, location.url);
}

/** Reads the key file, if one is named. It does not contact the store yet. @throws KvError `invalid` */
export function openArchive(url: string, keyFile: string | undefined): Archive {
  const keys = keyFile ? Keys.parse(readTextFile(keyFile), keyFile, systemRandom) : Keys.NONE;
  return new Archive(openStore(url), keys);
}
