/** The znode in which the servers that use the operator's ZooKeeper keep their secrets, and their login at ZooKeeper. */

import type { Credentials } from "./credentials.ts";
import { pathsBelow } from "./registry.ts";
import type { CoordinatorLogin, Session } from "../coordination/coordinator.ts";
import { KvError } from "../platform/errors.ts";
import { tlsStageOf } from "../ring/tls.ts";

/** The content of the znode. */
export interface SharedSecrets {
  /** The valid secrets, the present one first. Only a closed tree has several. */
  readonly secrets: readonly string[];
  /** Whether kv's znodes admit only those who log in with one of the secrets. A closed tree never opens again. */
  readonly isClosed: boolean;
}

export interface StoredSecrets extends SharedSecrets {
  readonly version: number;
}

/** The first word of a closed tree's znode. An open one has only its secret, which is the form that 0.9 reads. */
const CLOSED = "closed";

export function secretPath(root: string): string {
  return `${root}/secret`;
}

export function formatSecrets({ secrets, isClosed }: SharedSecrets): string {
  return (isClosed ? [CLOSED, ...secrets] : secrets).join(" ");
}

/**
 * Reads the znode; undefined if there is none. Calls `changed` when it changes.
 *
 * @throws KvError `invalid` if it has something else
 */
export async function readSecrets(
  session: Session,
  root: string,
  changed?: () => void,
): Promise<StoredSecrets | undefined> {
  const found = await session.get(secretPath(root), changed);
  if (found === undefined) return undefined;
  const words = found.data.split(" ");
  const isClosed = words[0] === CLOSED;
  const secrets = words.slice(isClosed ? 1 : 0);
  if (secrets.length === 0 || !secrets.every((secret) => /^[0-9a-f]{64}$/.test(secret))) {
    throw new KvError(
      "invalid",
      `the znode ${secretPath(root)} has no secret of kv. Delete it, to get a new one`,
    );
  }
  return { secrets, isClosed, version: found.stat.version };
}

/** The paths below which servers register. Anybody may list them, so that a new server finds whom to ask for the secret. */
export function publicPaths(root: string): string[] {
  const { masters, dataNodes, standbys } = pathsBelow(root);
  return [masters, dataNodes, standbys];
}

/** The login of all sessions of one process. */
export class SecretLogin implements CoordinatorLogin {
  /** Whether the tree is closed, or this process is closing it. */
  isClosed = false;

  constructor(private readonly credentials: Credentials, private readonly root: string) {}

  secrets(): readonly string[] {
    const { hasTls, rings: { ring }, sharedSecrets } = this.credentials;
    const stage = ring && tlsStageOf(ring);
    // At these stages all ACLs name the servers' certificate.
    return hasTls && (stage === "clients" || stage === "only") ? [] : sharedSecrets;
  }

  isRequired(): boolean {
    return this.isClosed;
  }

  isPublic(path: string): boolean {
    return publicPaths(this.root).includes(path);
  }

  expectsDenial(path: string): boolean {
    return path === secretPath(this.root);
  }
}
