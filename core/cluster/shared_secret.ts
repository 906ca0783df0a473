/**
 * Shares the secret among the servers that use the operator's ZooKeeper, and closes kv's znodes to all others once the
 * cluster needs a login. `core/acl/README.md` explains the steps.
 */

import type { Credentials } from "./credentials.ts";
import { pathsBelow, protectTree, readRing, UnreadableRing } from "./registry.ts";
import { SecretCalls } from "./secret_calls.ts";
import {
  formatSecrets,
  readSecrets,
  type SecretLogin,
  secretPath,
  type StoredSecrets,
} from "./secret_node.ts";
import { SECRET_BYTES, withPresent } from "./secrets.ts";
import {
  type Coordinator,
  DeniedError,
  hasFault,
  NotAdmittedError,
  type Session,
} from "../coordination/coordinator.ts";
import { KvError } from "../platform/errors.ts";
import type { Address, Cancel, Services, World } from "../platform/ports.ts";
import { Trouble } from "../platform/troubles.ts";
import { allServersLogIn } from "../ring/features.ts";
import { membersOf, type Ring } from "../ring/ring.ts";
import { peers } from "../rpc/server_messages.ts";

const POLL_MS = 1000;
/** The period of the polls while nothing is left to do. A watch reports a change sooner. */
const CALM_POLL_MS = 10_000;
/** A former secret stays valid at least this long, so that every process that reaches the coordinator has the new one. */
const OVERLAP_MS = 3 * POLL_MS;
/** How long a rotation waits for all servers to have the new secret. */
const PATIENCE_MS = 20_000;

export interface SharedSecretOptions {
  readonly world: Pick<World, "clock" | "random" | "log" | "transport">;
  /** A coordinator whose sessions show `login`. */
  readonly coordinator: Coordinator;
  readonly login: SecretLogin;
  readonly root: string;
  readonly credentials: Credentials;
  /** Whether the process has a data directory, which keeps the way back in. A master's disk may not last. */
  readonly isNode: boolean;
  /** Whether the process has only TLS, so that its certificate guards the tree. */
  readonly hasOnlyTls: boolean;
  /** Writes the secrets to disk, unless they are there. It is called only once the process has a ring. */
  readonly save: () => void;
}

export class SharedSecret {
  readonly #calls: SecretCalls;
  /**
   * The secret that a master derives from its password. It is valid until the first node has joined, so that masters
   * which have all lost their disks are not locked out.
   */
  readonly #founding: string | undefined;
  #session: Session | undefined;
  /** The content of the znode as last read, and when this process first saw it. */
  #seen: { readonly text: string; readonly atMs: number } | undefined;
  /** The secret with which this process tries to create the znode. */
  #firstSecret: string | undefined;
  /** The logins for which this process has last reset the ACLs. */
  #protectedFor: string | undefined;
  /** The servers for which a former secret stays valid. */
  #lacking: readonly Address[] = [];
  readonly #troubles: Readonly<Record<"step" | "former" | "file", Trouble>>;
  #cancelTimer: Cancel = () => {};
  #state: "new" | "waiting" | "stepping" | "wanted" | "stopped" = "new";

  constructor(private readonly options: SharedSecretOptions) {
    const { world, root, isNode, hasOnlyTls, credentials: { foundingSecret, sharedSecrets } } = options;
    this.#founding = isNode || hasOnlyTls ? undefined : foundingSecret;
    if (sharedSecrets.length === 0) this.#acceptFounding();
    this.#calls = new SecretCalls(world, root);
    this.#troubles = {
      step: new Trouble(world, "secret"),
      former: new Trouble(world, "former-secret"),
      file: new Trouble(world, "secret-file"),
    };
  }

  /** The coordinator for all other parts of the process. Its sessions open only once the process has the secret. */
  readonly coordinator: Coordinator = {
    open: async () => {
      const session = await this.options.coordinator.open();
      try {
        await this.#read(session);
        return session;
      } catch (error) {
        await session.close();
        throw error;
      }
    },
  };

  /** What admits callers without a login only because the ring's level is too low; undefined if nothing does. */
  get leftOpen(): string | undefined {
    const { credentials: { isGuarded, admitsOldServers, rings: { ring } }, hasOnlyTls } = this.options;
    if (ring === undefined || allServersLogIn(ring) || !isGuarded || hasOnlyTls) return undefined;
    return admitsOldServers ? "the gRPC ports and ZooKeeper" : "ZooKeeper";
  }

  /** Follows the znode, until {@link stop} is called. */
  start(): void {
    const { credentials } = this.options;
    let before = "";
    const wakeAtChange = () => {
      const now = JSON.stringify([
        credentials.rings.ring === undefined,
        credentials.isGuarded,
        this.#mustClose,
        this.#logins,
      ]);
      if (now !== before) this.#wake();
      before = now;
    };
    credentials.rings.onRing(wakeAtChange);
    credentials.onChange(wakeAtChange);
    this.#state = "waiting";
    wakeAtChange();
  }

  async stop(): Promise<void> {
    this.#state = "stopped";
    this.#cancelTimer();
    for (const trouble of Object.values(this.#troubles)) trouble.clear();
    await this.#session?.close();
  }

  /** Binds the call that gives the secrets to a caller with all rights. */
  bind(services: Services): void {
    services.unary(peers.secrets, async () => {
      const { credentials } = this.options;
      // This ring has admitted the caller. An outdated one may lack the password, or have a revoked one.
      const isCurrent = await this.#isCurrent(credentials.rings.ring);
      const secrets = credentials.sharedSecrets;
      if (isCurrent && secrets.length > 0) return { secrets };
      throw new KvError("unavailable", "this server is starting or cut off from ZooKeeper; try another one");
    });
  }

  /** Replaces the secret. Resolves when the servers that reach the coordinator no longer accept the former one. */
  async rotate(): Promise<void> {
    const { world: { clock }, root, credentials: { secrets } } = this.options;
    const session = this.#session;
    const stored = session?.state === "connected" ? await this.#read(session) : undefined;
    if (session === undefined || stored === undefined) {
      const why = "ZooKeeper is out of reach, or the cluster has no secret yet";
      throw new KvError("refused", `the secret cannot change now: ${why}. See kv status`);
    }
    const next = withPresent(this.#newSecret(), stored.isClosed ? stored.secrets : []);
    await session.set(secretPath(root), formatSecrets({ ...stored, secrets: next }), stored.version);
    const untilMs = clock.monotonicMs() + PATIENCE_MS;
    while (stored.secrets.some((former) => secrets.includes(former))) {
      if (clock.monotonicMs() >= untilMs) throw new KvError("unavailable", this.#whyFormerStays);
      await clock.sleep(POLL_MS);
    }
    await clock.sleep(2 * POLL_MS);
  }

  readonly #wake = (): void => {
    if (this.#state === "stepping") this.#state = "wanted";
    if (this.#state === "waiting") void this.#run();
  };

  async #run(): Promise<void> {
    this.#state = "stepping";
    this.#cancelTimer();
    let isSettled = false;
    try {
      isSettled = await this.#step();
      this.#troubles.step.resolve();
    } catch (error) {
      if (!(error instanceof NotAdmittedError)) this.#troubles.step.report(error);
    }
    await this.#schedule(isSettled);
  }

  async #schedule(isSettled: boolean): Promise<void> {
    if (this.#state === "stopped") return await this.stop();
    const delayMs = this.#state === "wanted" ? 0 : isSettled ? CALM_POLL_MS : POLL_MS;
    this.#state = "waiting";
    this.#cancelTimer = this.options.world.clock.after(delayMs, this.#wake);
  }

  /** Takes the next step. Resolves with whether nothing is left to do. */
  async #step(): Promise<boolean> {
    const { coordinator, credentials: { rings, secrets }, world: { clock } } = this.options;
    if (this.#session === undefined || this.#session.state === "expired") {
      this.#session = await coordinator.open();
      this.#session.onState((state) => state !== "suspended" && this.#wake());
    }
    const session = this.#session;
    const stored = await this.#read(session);
    // Without a ring the process may be at another cluster's tree. And machines that found one know only the password.
    const { ring } = rings;
    if (ring === undefined || this.#state === "stopped") return true;
    if (stored?.isClosed !== true && membersOf(ring).length === 0) this.#acceptFounding();
    if (stored === undefined) return await this.#create(session).then(() => false);
    const lasting = stored.secrets.filter((secret, i) =>
      i === 0 || (secret === this.#founding && membersOf(ring).length === 0)
    );
    const hasFormer = lasting.length < stored.secrets.length;
    if (!hasFormer) this.#troubles.former.resolve();
    const isSaved = this.#save();
    const isSpread = clock.monotonicMs() - (this.#seen?.atMs ?? Infinity) >= OVERLAP_MS;
    if (stored.isClosed || ring.tls !== undefined) await this.#protect(session);
    if (stored.isClosed) {
      if (hasFormer && isSpread) await this.#retire(session, { ...stored, secrets: lasting }, ring);
      return isSaved && stored.secrets.length === 1;
    }
    const canReturn = isSaved || this.#isFounding;
    if (this.#mustClose && canReturn && (isSpread || this.#othersCanAsk)) await this.#close(session, stored);
    else if (isSpread) secrets.retireFormer();
    return isSaved && isSpread;
  }

  /** Reads the znode, and adopts its secrets. If ZooKeeper denies that, it first gets them from another server. */
  async #read(session: Session): Promise<StoredSecrets | undefined> {
    const { root, login, credentials: { secrets }, world: { clock } } = this.options;
    const read = () => readSecrets(session, root, session === this.#session ? this.#wake : undefined);
    const stored = await read().catch(async (error) => {
      if (!(error instanceof DeniedError)) throw error;
      for (const secret of (await this.#calls.fetch(session, error)).toReversed()) secrets.adopt(secret);
      return await read();
    });
    // Only a coordinator that has lost its data is open again.
    login.isClosed = stored !== undefined && (stored.isClosed || login.isClosed);
    if (stored === undefined) {
      this.#protectedFor = undefined;
      return undefined;
    }
    this.#firstSecret = undefined;
    if (stored.isClosed) secrets.replace(stored.secrets);
    else secrets.adopt(stored.secrets[0]!);
    const text = formatSecrets(stored);
    if (this.#seen?.text !== text) this.#seen = { text, atMs: clock.monotonicMs() };
    return stored;
  }

  #acceptFounding(): void {
    const { secrets } = this.options.credentials;
    if (this.#founding === undefined || secrets.includes(this.#founding)) return;
    secrets.replace([...secrets.all, this.#founding]);
  }

  /** Whether the founding secret is valid, so that this master gets back in without its disk. */
  get #isFounding(): boolean {
    const { secrets, rings: { ring } } = this.options.credentials;
    const hasNoNode = ring !== undefined && membersOf(ring).length === 0;
    return hasNoNode && this.#founding !== undefined && secrets.includes(this.#founding);
  }

  get #mustClose(): boolean {
    const { credentials: { isGuarded, rings: { ring } }, isNode, hasOnlyTls } = this.options;
    const hasWayBack = isNode || this.#founding !== undefined;
    return hasWayBack && !hasOnlyTls && isGuarded && ring !== undefined && allServersLogIn(ring);
  }

  /** Whether the other servers have a password too, presumably, with which they get a secret that they have missed. */
  get #othersCanAsk(): boolean {
    return this.options.credentials.configured !== undefined;
  }

  get #logins(): string {
    const { login } = this.options;
    return JSON.stringify([login.isClosed, login.secrets()]);
  }

  async #create(session: Session): Promise<void> {
    const { root, login, credentials } = this.options;
    const secret = this.#firstSecret ??= this.#newSecret();
    await session.ensurePath(root);
    const mayBeClosed = this.#mustClose && this.#othersCanAsk;
    if (mayBeClosed) credentials.secrets.adopt(secret);
    const isClosed = login.isClosed = mayBeClosed && (this.#save() || this.#isFounding);
    const text = formatSecrets({ isClosed, secrets: isClosed ? credentials.sharedSecrets : [secret] });
    await session.create(secretPath(root), text, "persistent").catch((error) => {
      login.isClosed = false;
      if (!hasFault(error, "node-exists")) throw error;
    });
  }

  /** Closes the znode, and gives it a new secret, since anybody could read the former. All servers then close the rest. */
  async #close(session: Session, { version }: StoredSecrets): Promise<void> {
    const { root, login, credentials, world: { log } } = this.options;
    login.isClosed = true;
    await session.protect(secretPath(root));
    const secrets = withPresent(this.#newSecret(), credentials.sharedSecrets);
    await session.set(secretPath(root), formatSecrets({ isClosed: true, secrets }), version);
    log("info", "kv's znodes now admit only the servers of the cluster", { root });
  }

  /** Resets the ACLs of all znodes if this process's logins have changed. */
  async #protect(session: Session): Promise<void> {
    const logins = this.#logins;
    if (logins === this.#protectedFor) return;
    await protectTree(session, this.options.root);
    this.#protectedFor = logins;
  }

  /** Ends all but these secrets if every server has the present one. A node that is down may have no other way back. */
  async #retire(session: Session, { secrets, version }: StoredSecrets, ring: Ring): Promise<void> {
    const { root } = this.options;
    const masters = await session.children(pathsBelow(root).masters);
    const servers = [...membersOf(ring).map(({ address }) => address), ...masters];
    this.#lacking = await this.#calls.lacking(servers, secrets[0]!);
    if (this.#lacking.length > 0) {
      return this.#troubles.former.report(`${this.#lacking.join(" and ")} may lack the new one`);
    }
    // A server that was late may have left ACLs that name only a former secret.
    await protectTree(session, root);
    await session.set(
      secretPath(root),
      formatSecrets({ isClosed: true, secrets }),
      version,
    );
  }

  get #whyFormerStays(): string {
    const who = this.#lacking.join(" and ") || "a server";
    return `the servers' former secret stays valid until ${who} has the new one. Start it, or remove it with kv admin drain`;
  }

  /** Saves the secrets, and returns whether that worked. A server must run with a full disk too. */
  #save(): boolean {
    try {
      this.options.save();
      this.#troubles.file.resolve();
      return true;
    } catch (error) {
      this.#troubles.file.report(error);
      return false;
    }
  }

  /** Whether the coordinator has no later version of this ring. */
  async #isCurrent(ring: Ring | undefined): Promise<boolean> {
    if (ring === undefined || this.#session === undefined) return false;
    try {
      const stored = await readRing(this.#session, pathsBelow(this.options.root).ring);
      return stored?.ring.clusterId !== ring.clusterId || stored.ring.version <= ring.version;
    } catch (error) {
      return error instanceof UnreadableRing;
    }
  }

  #newSecret(): string {
    return this.options.world.random.bytes(SECRET_BYTES).toHex();
  }
}
