/** Opens an archive in the real world. */

import { Keys } from "./format/keys.ts";
import { Archive } from "./reading/archive.ts";
import { DirectoryStore } from "./store/directory.ts";
import { parseLocation } from "./store/location.ts";
import { S3Store } from "./store/s3/s3.ts";
import { AwsSettings } from "./store/s3/settings.ts";
import type { Store } from "./store/store.ts";
import { systemHttpClient } from "./store/http_client.ts";
import { systemSharedFiles } from "./store/shared_files.ts";
import { environment, systemClock, systemRandom } from "../platform/system.ts";
import { isMissingFile } from "../platform/file_input.ts";
import { readTextFile } from "../platform/text_input.ts";

/** Opens the store at a URL, without contacting it yet. `variable` reads the environment. @throws KvError `invalid` */
export function openStore(url: string, variable = environment): Store {
  const location = parseLocation(url);
  const world = { clock: systemClock, random: systemRandom };
  if (location.kind === "directory") {
    return new DirectoryStore({ ...world, files: systemSharedFiles }, location.url);
  }
  const settings = new AwsSettings({ variable, readText });
  return new S3Store({ ...world, settings, http: systemHttpClient(settings.caCertificates()) }, location);
}

/**
 * Opens the archive at a URL, and reads the key file if one is named. It does not contact the store yet. @throws
 * KvError `invalid`
 */
export function openArchive(url: string, keyFile: string | undefined): Archive {
  const keys = keyFile ? Keys.parse(readTextFile(keyFile), keyFile, systemRandom) : Keys.NONE;
  return new Archive(openStore(url), keys);
}

function readText(path: string): string | undefined {
  try {
    return readTextFile(path);
  } catch (error) {
    if (isMissingFile(error)) return undefined;
    throw error;
  }
}
