/** Refuses `replicaof` for a cluster that has data of its own, before the server writes to its directory. */

import type { Connect } from "./parts.ts";
import { pathsBelow } from "../cluster/registry.ts";
import { readSavedRing } from "../cluster/rings.ts";
import { readSavedNode } from "../coordination/embedded.ts";
import { MemberFiles } from "../membership/member_files.ts";
import { storedContent } from "../node/stored_content.ts";
import { KvError, quietly } from "../platform/errors.ts";
import { DiskError, type World } from "../platform/ports.ts";
import { contentOf, replayParts } from "../remote/replicaof/cluster.ts";
import { ringFromJson } from "../ring/document.ts";
import { followedBy } from "../ring/following.ts";
import { membersOf, type Ring } from "../ring/ring.ts";
import { hasOwnData } from "./replica.ts";

/** How long a machine waits for its peers to say what the cluster has. They may all be stopped. */
const ASKING_MS = 5000;

export interface StartingServer extends Pick<World, "clock" | "disk"> {
  /** kv's data directory, which contains those of the node and of the coordinator. */
  readonly directory: string;
  readonly root: string;
  readonly isAlone: boolean;
  readonly connect: Connect;
}

/**
 * Throws KvError `refused` if following `source` would replace data. Where that cannot be told yet, it passes, and
 * `PsyncReplica` decides once the node runs.
 */
export async function refuseOwnData(server: StartingServer, source: string): Promise<void> {
  const ring = quietly(() => storedRing(server));
  if (ring === undefined || !wouldBegin(ring, source)) return;
  const finding = server.isAlone
    ? storedContent(server, `${server.directory}/node`)
    : contentAtPeers(server, ring, source);
  const content = await finding.catch((error) => {
    if (error instanceof KvError || error instanceof DiskError) return undefined;
    throw error;
  });
  if (content !== undefined) throw hasOwnData(source, content);
}

function storedRing({ disk, directory, root, isAlone }: StartingServer): Ring | undefined {
  // The embedded coordinator of a former member is out of date until that has started alone.
  if (!isAlone || new MemberFiles(disk, directory).isMember()) {
    return readSavedRing(disk, `${directory}/node`);
  }
  const saved = readSavedNode(disk, `${directory}/coordinator`, pathsBelow(root).ring);
  return saved && ringFromJson(saved.data);
}

/** Whether the directive would make the cluster follow a source for the first time. */
function wouldBegin(ring: Ring, source: string): boolean {
  return ring.following === undefined && ring.loading === undefined && !followedBy(ring).includes(source);
}

/** The machine's own replica may be out of date, so it asks the running cluster. */
async function contentAtPeers(
  { clock, connect }: StartingServer,
  ring: Ring,
  source: string,
): Promise<string | undefined> {
  using cleanup = new DisposableStack();
  const addresses = membersOf(ring).map(({ address }) => address).join();
  const client = cleanup.adopt(await connect(addresses), (client) => client.close());
  const ask = async () => {
    const content = await contentOf(replayParts(client));
    // The ring comes second, since the content may be the work of a following that has just begun.
    const latest = await client.admin.latestRing();
    return latest.clusterId === ring.clusterId && wouldBegin(latest, source) ? content : undefined;
  };
  const silence = Promise.withResolvers<undefined>();
  cleanup.defer(clock.after(ASKING_MS, () => silence.resolve(undefined)));
  return await Promise.race([ask(), silence.promise]);
}
