/** The control loop of the active master. */

import {
  formatRegistration,
  type Paths,
  readRegistrations,
  type Registered,
  type Registrations,
  type StoredRing,
  type UnreadableRing,
} from "../cluster/registry.ts";
import type { RingKeeper } from "../cluster/rings.ts";
import { CoordinatorError, type Session } from "../coordination/coordinator.ts";
import { breakLock, lockHolder } from "../coordination/lock.ts";
import {
  candidates,
  join,
  listStandbys,
  type RefusedCandidate,
  relist,
  removeGone,
  returned,
  rivalsOf,
  withLevel,
  withWantedDatabases,
} from "./members.ts";
import { changeText } from "./changes.ts";
import { FitnessWatch } from "./fitness_watch.ts";
import { foreignNodes } from "./foreign.ts";
import { isAtBrokenLink } from "./links.ts";
import type { NodeWatch } from "./node_watch.ts";
import { passLaterEpochs } from "./later_epochs.ts";
import { force, ringToAccept } from "./operator.ts";
import { toAskForPeak, withPeak } from "./peak.ts";
import { promote, toAskForPromotion } from "./promote.ts";
import { toAskForProposals } from "./proposals.ts";
import { RefusedNodes } from "./refused_nodes.ts";
import { changedBy, type RingRequest } from "./requests.ts";
import { RingWriter } from "./ring_writer.ts";
import { stepAside, toAskForSteppingAside } from "./step_aside.ts";
import {
  type Inspections,
  type MachinePolicy,
  newestById,
  type RingChange,
  slotStates,
  type View,
} from "./view.ts";
import { known } from "../platform/assert.ts";
import { type Config, replicationFactor } from "../platform/config.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import type { Address } from "../platform/ports.ts";
import { RPC_TIMEOUT_MS } from "../platform/timing.ts";
import { contradiction, ringToMessage } from "../ring/document.ts";
import { tooLarge } from "../ring/room.ts";
import {
  checkSameSettings,
  clusterSettingsOf,
  createRing,
  isBlank,
  membersOf,
  type NodeRef,
  type Ring,
  sameRef,
} from "../ring/ring.ts";
import { withoutReopening } from "../ring/tls.ts";
import { cluster } from "../rpc/server_messages.ts";
import { tlsModeOf, type TlsWorld } from "../tls/transition.ts";
import type { ForceOwnerRequest } from "../../proto/gen/kv/v1/admin.ts";
import type { SuspectRequest } from "../../proto/gen/kv/v1/cluster.ts";
import type { ForeignNode } from "../../proto/gen/kv/v1/kv.ts";

interface LeaderOptions {
  readonly world: TlsWorld;
  readonly config: Config;
  readonly paths: Paths;
  readonly rings: RingKeeper;
  /** The master's address, which the ring names as its writer. */
  readonly address: Address;
  readonly session: Session;
  /** The failure detector, which may be running already. The leader stops it. */
  readonly watch: NodeWatch;
  /** The path of the master's node in the lock `master`. */
  readonly lockNode: string;
  /** Schedules another pass of the master's control loop. */
  readonly wake: () => void;
  readonly policy?: MachinePolicy | undefined;
  /** The level at which this master founds a ring, and up to which it raises one. The default is `AUTOMATIC_LEVEL`. */
  readonly level?: number | undefined;
  /** Returns whether the ring must keep its level for now. */
  readonly holdsLevel?: () => boolean;
}

interface Waiting {
  readonly request: RingRequest;
  readonly resolve: (ring: Ring) => void;
  readonly reject: (error: KvError) => void;
}

/**
 * The active master's work while it holds the lock: read the coordinator, inspect nodes, decide, write the ring, and
 * publish it. It keeps no state that a successor needs, because everything is in the coordinator or on the nodes.
 */
export class Leader {
  readonly #writer: RingWriter;
  readonly #watch: NodeWatch;
  readonly #fitness: FitnessWatch;
  readonly #refusedNodes: RefusedNodes;
  /** The requests since the last decision. They are batched into one write of the ring. */
  #waiting: Waiting[] = [];
  /** The ring as last read or written; undefined after a failed write. */
  #stored: StoredRing | undefined;
  #registered: Registrations = { all: [], data: [] };
  #inCharge = false;
  /**
   * The reason why this master has stopped writing the ring until an operator chooses the valid one, or undefined if it
   * has not stopped.
   */
  halted: string | undefined = undefined;
  #registerHolder: { readonly path: string; readonly sinceMs: number } | undefined;

  constructor(private readonly options: LeaderOptions) {
    const { world, session, paths, lockNode, address, watch } = options;
    this.#writer = new RingWriter(session, paths.ring, lockNode, address, world.random, world.clock);
    this.#watch = watch;
    this.#refusedNodes = new RefusedNodes(world);
    const ringToJudge = () => this.inCharge ? this.#stored?.ring : undefined;
    this.#fitness = new FitnessWatch(world.clock, options.config, watch, ringToJudge);
  }

  /** Whether this master has written the ring and is not halted. */
  get inCharge(): boolean {
    return this.#inCharge && this.halted === undefined;
  }

  /** The number of slots in each state, for metrics, or undefined while this master is not in charge or has no ring. */
  get slots(): ReturnType<typeof slotStates> | undefined {
    if (!this.inCharge || this.#stored === undefined) return undefined;
    return slotStates({ ring: this.#stored.ring, lost: this.#watch.lost() });
  }

  /** The registered nodes that have the data of another cluster, and wait for an operator. */
  get foreignNodes(): ForeignNode[] {
    if (this.#stored === undefined) return [];
    return foreignNodes({
      ring: this.#stored.ring,
      registered: this.#registered.all,
      known: this.#watch.known(),
    });
  }

  /** Whether most nodes have been unreachable for a while, so that another master may do better. */
  get cutOff(): boolean {
    return this.#watch.cutOff;
  }

  /** Whether this master cannot reach a node that some nodes reach, so that another master may do better. */
  get isAtBrokenLink(): boolean {
    return isAtBrokenLink(this.#view());
  }

  /** The restarted nodes that this master cannot reach. They are alive, or their sessions would have expired. */
  get unreachedRestarts(): string[] {
    return this.#watch.unreachedRestarts(2 * this.options.config.sessionTimeoutMs);
  }

  /**
   * Whether all nodes are healthy and the ring needs no change, neither now nor merely because time passes. Reading it
   * also runs the checks for unfit nodes.
   */
  get isCalm(): boolean {
    if (!this.inCharge || this.#stored === undefined || this.#registerHolder !== undefined) return false;
    const view = this.#view();
    const areAllWell = view.lost.size === 0 && view.unfit.size === 0 &&
      view.known.size === view.registered.length;
    return areAllWell && !this.#watch.probes.isComparing && toAsk(view).length === 0 &&
      reconcile(view, view.known, this.#levelMax(view)) === undefined;
  }

  /** Stops all work, because another master may be active by now. */
  stop(): void {
    this.#inCharge = false;
    this.#watch.stop();
    this.#refusedNodes.stop();
    this.#rejectWaiting(notInCharge());
  }

  /** Resolves with the ring after the decision, or rejects with the reason for a refusal. */
  request(request: RingRequest): Promise<Ring> {
    const mayServe = this.inCharge || (request.kind === "accept" && this.halted !== undefined);
    if (!mayServe) return Promise.reject(notInCharge());
    return new Promise((resolve, reject) => {
      this.#waiting.push({ request, resolve, reject });
      this.options.wake();
    });
  }

  suspect({ suspect }: SuspectRequest): void {
    if (suspect !== undefined) void this.#watch.suspect(suspect);
  }

  /**
   * Rejects the queued requests for ring changes after a pass of the master's control loop has failed, so that their
   * callers retry. The coordinator may be down for a long time.
   */
  passFailed(error: unknown): void {
    this.#rejectWaiting(notWritten(error));
  }

  /**
   * Reads the nodes' registrations from the coordinator. Also breaks the lock `register`, which joining nodes take, if
   * its holder hangs.
   */
  async look(): Promise<Registrations> {
    const { session, paths, wake } = this.options;
    const [registered] = await Promise.all([
      readRegistrations(session, paths, wake),
      this.#breakStaleRegistration(),
    ]);
    return registered;
  }

  /**
   * Makes decisions until none is left. `stored` and `registered` must be fresh. Rejects with a {@link
   * CoordinatorError} if the coordinator does not reply or another master is active.
   */
  async pass(stored: StoredRing | undefined, registered: Registrations): Promise<void> {
    const { config } = this.options;
    this.#stored = stored ?? await this.#writer.create(clusterSettingsOf(config), config, this.options.level);
    this.#follow(registered);
    if (this.halted === undefined) await (this.#inCharge ? this.#checkHistory() : this.#takeCharge());
    while (await this.#step()) this.#follow(await this.look());
  }

  /** Halts because the coordinator's ring cannot be read. Nothing is written until an operator chooses a ring. */
  async halt({ message, nodeVersion }: UnreadableRing, registered: Registrations): Promise<void> {
    const { config, address, world: { log } } = this.options;
    const blank = createRing(clusterSettingsOf(config), "unknown", address, "unknown", config);
    this.#stored = { ring: blank, nodeVersion };
    this.#follow(registered);
    if (this.halted === undefined) {
      this.halted = `the coordinator's ring cannot be read (${message})`;
      log("error", "this master writes nothing until kv admin accept-ring", { why: this.halted });
    }
    await this.serve();
  }

  /**
   * Serves the queued requests, and then makes and publishes at most one change of the ring that the master decides by
   * itself, such as a failover. Returns false if no such change was due.
   */
  async #step(): Promise<boolean> {
    await this.serve();
    if (this.halted !== undefined) return false;
    const view = this.#view();
    const answers = await this.#watch.ask(toAsk(view));
    const decision = reconcile(view, answers, this.#levelMax(view));
    if (decision !== undefined) await this.#execute(decision);
    await this.#writeLabels();
    return decision !== undefined;
  }

  #levelMax({ ring }: View): number | undefined {
    return this.options.holdsLevel?.() ? ring.level : this.options.level;
  }

  /**
   * Decides the queued requests of nodes and operators to change the ring. It reads nothing from the coordinator first,
   * because slot owners are blocked until it replies.
   */
  async serve(): Promise<void> {
    if (this.#stored === undefined || this.#waiting.length === 0) return;
    const waiting = this.#waiting.splice(0);
    if (this.halted !== undefined) return await this.#serveAccepts(waiting);
    const replacement = waiting.find(({ request }) => this.#namesForeignNode(request));
    if (replacement !== undefined) {
      const others = waiting.filter((each) => each !== replacement);
      for (const { reject } of others) reject(notInCharge());
      return await this.#serveAccepts([replacement]);
    }
    try {
      await this.#serve(this.#stored.ring, waiting);
    } catch (error) {
      this.#stored = undefined;
      for (const { reject } of waiting) reject(notWritten(error));
      throw error;
    }
  }

  /**
   * Whether the request is a `kv admin accept-ring` that names a node with the data of another cluster, and so asks to
   * replace this cluster.
   */
  #namesForeignNode(request: RingRequest): boolean {
    return request.kind === "accept" && this.foreignNodes.some(({ node }) => node?.id === request.from?.id);
  }

  async #serve(ring: Ring, waiting: readonly Waiting[]): Promise<void> {
    const proposed = waiting.flatMap(({ request }) => request.kind === "propose" ? [request.request] : []);
    const chosen = waiting.flatMap(({ request }) =>
      request.kind === "primary" || request.kind === "keep-only" ? [request.ref] : []
    );
    const hasDrain = waiting.some(({ request }) => request.kind === "drain");
    const members = hasDrain ? membersOf(ring).map(({ ref }) => ref) : [];
    const answers = await this.#watch.ask([...toAskForProposals(proposed), ...chosen, ...members]);
    const registered = newestById(this.#registered.all);
    const lost = this.#watch.lost();
    const isLost = ({ id }: NodeRef) => lost.has(id);
    const { policy, config: { minInSync } } = this.options;
    let next = ring;
    const refusals = new Map<Waiting, KvError>();
    for (const each of waiting) {
      const judged = { ring: next, registered, answers, isLost, policy, minInSync };
      const changed = changedBy(each.request, judged, this.options.world.clock.wallMs());
      if (typeof changed === "string") refusals.set(each, new KvError("refused", changed));
      else if (changed instanceof KvError) refusals.set(each, changed);
      else next = changed;
    }
    if (next !== ring) await this.#write(next);
    else if (proposed.length < waiting.length) await this.#confirm(waiting);
    for (const [{ reject }, error] of refusals) reject(error);
    for (const { request, reject } of waiting) {
      if (request.kind === "force") await this.#force(request.request, reject);
    }
    for (const { resolve } of waiting) resolve(this.#current.ring);
  }

  /**
   * Checks with the coordinator that the ring is the latest. A master that was deposed during a pause does not know that
   * yet, and would tell an operator that there is nothing to do.
   */
  async #confirm(waiting: readonly Waiting[]): Promise<void> {
    try {
      await this.#writer.confirm(this.#current);
    } catch (error) {
      for (const { reject } of waiting) reject(notInCharge());
      throw error;
    }
  }

  async #force(request: ForceOwnerRequest, reject: (error: KvError) => void): Promise<void> {
    const { clock, transport, log } = this.options.world;
    const ask = (refs: readonly NodeRef[]) => this.#watch.ask(refs);
    let change: RingChange;
    try {
      change = await force(this.#view(), request, { clock, transport, ask });
    } catch (error) {
      return reject(orUnavailable(error));
    }
    const { node, by, slots } = request;
    log("warn", "an operator forced an owner on slots: acknowledged writes may be lost", {
      node: node?.id,
      by,
      slots: slots.map(({ slot }) => slot).join(),
    });
    await this.#write(change);
  }

  /**
   * Serves the requests of `kv admin accept-ring`, and rejects all others. A master does that while it has halted for
   * lack of a valid ring.
   */
  async #serveAccepts(waiting: readonly Waiting[]): Promise<void> {
    for (const { request, resolve, reject } of waiting) {
      try {
        if (request.kind !== "accept") {
          throw new KvError("unavailable", `this master writes nothing: ${this.halted}`);
        }
        resolve(await this.#accept(request.from));
      } catch (error) {
        reject(orUnavailable(error));
      }
    }
  }

  async #accept(from: NodeRef | undefined): Promise<Ring> {
    const { world: { log, transport, certificates }, rings, config } = this.options;
    await this.#watch.askAll();
    const met = this.#watch.met();
    const { ring: before } = this.#current;
    const chosen = await ringToAccept(before, met, from, transport);
    const accepted = withoutReopening(chosen, tlsModeOf(certificates));
    checkSameSettings(clusterSettingsOf(config), accepted.settings);
    const known = [...met.map(({ ring }) => ring.version), rings.version, before.version, accepted.version];
    const version = Math.max(...known) + 1;
    const stored = await this.#writer.replace(this.#current, accepted, version);
    log("warn", "an operator has replaced the coordinator's ring with the one that the nodes know", {
      before: before.version,
      accepted: accepted.version,
      ring: version,
    });
    this.halted = undefined;
    this.#inCharge = true;
    // The ring that this master knew before would halt it again.
    rings.offer(stored.ring);
    this.#publish(stored);
    return stored.ring;
  }

  #follow(registered: Registrations): void {
    this.#registered = registered;
    this.#watch.follow(this.#current.ring, registered.all);
  }

  get #current(): StoredRing {
    return known(this.#stored, "the ring that was read last");
  }

  #view(): View {
    const evidence = { ring: this.#current.ring, known: this.#watch.known() };
    return {
      ...evidence,
      copies: replicationFactor(this.options.config, this.#current.ring.standbys.length),
      registered: this.#registered.all,
      lost: this.#watch.lost(),
      ended: this.#watch.ended(),
      silentMs: this.#watch.silentMs(),
      healAfterMs: this.options.config.healAfterMs,
      unfit: this.#fitness.judge(evidence),
      policy: this.options.policy,
    };
  }

  /**
   * Inspects all nodes before the first write, because they may know that the coordinator was rolled back. It does not
   * wait again for a node that has just missed its deadline.
   */
  async #takeCharge(): Promise<void> {
    const { ring } = this.#current;
    await this.#watch.ask([...membersOf(ring), ...this.#registered.all].map(({ ref }) => ref));
    // This write also fences any write of the previous master that is still in flight.
    await this.#write(ring);
    this.#inCharge = true;
    const { config: { promiseMs, copies }, world: { log } } = this.options;
    const why = tooManyCopies(ring, copies);
    if (why !== undefined) log("warn", `keeping the replication factor at ${ring.copies}`, { why });
    if (ring.promiseMs === promiseMs) return;
    const ignored = { cluster: ring.promiseMs, configuration: promiseMs };
    log("warn", "promiseMs was fixed when the cluster was created: the configured value is ignored", ignored);
  }

  /**
   * Stops all writes of the ring, and throws, if any process has a ring that cannot be an ancestor of the
   * coordinator's. A node of another cluster is merely refused, unless no data node has ever joined the coordinator's
   * ring: then the coordinator may have lost its data.
   */
  async #checkHistory(): Promise<void> {
    const { world: { log }, rings, address: self } = this.options;
    const { ring } = this.#current;
    const own = rings.ring === undefined || isBlank(rings.ring) ? [] : [{ address: self, ring: rings.ring }];
    const met = this.#watch.met().filter(({ ring: { clusterId } }) =>
      clusterId === ring.clusterId || isBlank(ring)
    );
    for (const { address, ring: taken } of [...own, ...met]) {
      const why = contradiction(ring, taken);
      if (why === undefined) continue;
      // Our copy of the ring may just be stale. Halt only if the coordinator confirms that it is current.
      await this.#writer.confirm(this.#current);
      this.halted =
        `${address} has ${why}; was the coordinator restored from an old backup or emptied, or is this a clone of a running cluster?`;
      log("error", "this master writes nothing until kv admin accept-ring", { why: this.halted });
      throw new KvError("unavailable", this.halted);
    }
  }

  async #execute(decision: Decision | RefusedCandidate): Promise<void> {
    const { log } = this.options.world;
    if ("change" in decision) {
      const before = this.#current.ring;
      await this.#write(decision.change);
      const { ring } = this.#current;
      this.#refusedNodes.review(ring, this.#registered.all);
      const change = changeText(before, ring);
      log("info", decision.what, { ring: ring.version, ...change !== "" && { change } });
      return;
    }
    const { candidate, reason } = decision;
    this.#refusedNodes.refused(candidate.address, reason);
    await this.#changeRegistration(candidate, { refused: reason });
  }

  async #write(change: RingChange): Promise<void> {
    await this.#checkHistory();
    this.#publish(await this.#writer.write(this.#current, change));
  }

  /**
   * Pushes the new ring to the nodes, which is faster than their watch on the coordinator. The many clients come
   * second.
   */
  #publish(stored: StoredRing): void {
    const { world: { clock, transport, log }, rings } = this.options;
    const { ring } = stored;
    this.#stored = stored;
    this.#follow(this.#registered);
    const message = ringToMessage(ring);
    for (const { address } of [...ring.nodes, ...ring.standbys]) {
      transport.call(address, cluster.offerRing, message, RPC_TIMEOUT_MS)
        .catch((error) =>
          log("debug", "could not send the ring to a node", { address, error: messageOf(error) })
        );
    }
    clock.after(0, () => rings.offer(ring));
  }

  /**
   * Writes the labels into the data nodes' registrations. A standby that got a label registers again by itself. Its
   * old registration stays until then, because without one a single late reply would make it count as lost.
   */
  async #writeLabels(): Promise<void> {
    const { nodes } = this.#current.ring;
    for (const registered of this.#registered.data) {
      const listed = nodes.find((node) => sameRef(node.ref, registered.ref));
      if (listed === undefined || listed.label === registered.label) continue;
      await this.#changeRegistration(registered, { label: listed.label });
    }
  }

  /**
   * Updates a node's registration in the coordinator. If it has changed or gone meanwhile, the next pass tries again.
   */
  async #changeRegistration(before: Registered, change: Partial<Registered>): Promise<void> {
    const text = formatRegistration({ ...before, ...change });
    try {
      await this.options.session.set(before.path, text, before.version);
    } catch (error) {
      if (!(error instanceof CoordinatorError) || error.fault === "connection-loss") throw error;
      this.options.wake();
    }
  }

  async #breakStaleRegistration(): Promise<void> {
    const { session, paths, config: { registerLockMs }, world: { clock, log } } = this.options;
    const holder = await lockHolder(session, paths.registerLock, this.options.wake);
    if (holder === undefined || holder.path !== this.#registerHolder?.path) {
      this.#registerHolder = holder && { path: holder.path, sinceMs: clock.monotonicMs() };
      return;
    }
    if (clock.monotonicMs() - this.#registerHolder.sinceMs < registerLockMs) return;
    log("warn", "breaking the lock register, held for too long", { holder: holder.data });
    await breakLock(session, holder);
  }

  #rejectWaiting(error: KvError): void {
    for (const { reject } of this.#waiting.splice(0)) reject(error);
  }
}

/** A change that the master makes on its own, with a description for the log. */
interface Decision {
  readonly what: string;
  readonly change: RingChange;
}

/**
 * Returns the processes whose state the master must fetch before its next change of the ring: restarted and joining
 * nodes, those involved in a failover or in moving slots off an unfit node, and all if the cluster may have grown.
 */
export function toAsk(view: View): NodeRef[] {
  const { data, standbys } = candidates(view);
  const back = returned(view);
  const asked = [...back, ...rivalsOf(view, back), ...data, ...standbys].map(({ ref }) => ref);
  return [...asked, ...toAskForPromotion(view), ...toAskForSteppingAside(view), ...toAskForPeak(view)];
}

/**
 * Returns the most urgent change that the ring needs, or the refusal of a node that wants to join, or undefined if
 * nothing is due. Restarted nodes come first, and joining nodes last.
 */
export function reconcile(
  view: View,
  answers: Inspections,
  ownLevel?: number,
): Decision | RefusedCandidate | undefined {
  const steps: readonly [what: string, decide: () => RingChange | RefusedCandidate | undefined][] = [
    // This step comes first, so that a node has the databases that it asks for by the time it serves.
    ["raised the number of databases", () => withWantedDatabases(view)],
    ["relisted restarted nodes", () => relist(view, answers)],
    ["passed epochs that the coordinator had forgotten", () => passLaterEpochs(view)],
    ["replaced lost owners", () => promote(view, answers)],
    ["changed which nodes are unfit, or moved their slots", () => stepAside(view, answers)],
    ["retired departed nodes", () => removeGone(view, answers)],
    ["added standbys", () => listStandbys(view, answers)],
    ["raised the feature level", () => withLevel(view, ownLevel)],
    ["changed the replication factor", () => withCopies(view)],
    ["added a data node", () => join(view, answers)],
    ["counted more nodes than before", () => withPeak(view, answers)],
  ];
  for (const [what, decide] of steps) {
    const decided = decide();
    if (decided === undefined) continue;
    if ("candidate" in decided) return decided;
    // The write that lists a third node also counts it, so no owner knows of three and goes on with one disk.
    return { what, change: withPeak(view, answers, decided) ?? decided };
  }
  return undefined;
}

function withCopies({ ring, copies }: View): RingChange | undefined {
  if (ring.copies === copies || tooManyCopies(ring, copies) !== undefined) return undefined;
  return { ...ring, copies };
}

/** Why the ring cannot take this replication factor; undefined if it can. */
function tooManyCopies(ring: Ring, copies: number): string | undefined {
  return copies <= ring.copies ? undefined : tooLarge({ ...ring, copies });
}

/** The error of a master that may not write the ring. It has done nothing for the request. */
export function notInCharge(): KvError {
  const message = "this master is not the active one, or does not know yet whether it is";
  return new KvError("unavailable", message, { isNotActiveMaster: true });
}

function notWritten(cause: unknown): KvError {
  return new KvError("unavailable", `the ring could not be written: ${messageOf(cause)}`);
}

function orUnavailable(error: unknown): KvError {
  return error instanceof KvError ? error : new KvError("unavailable", messageOf(error));
}
