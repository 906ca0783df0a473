/** One machine of `kv server --peers`. In each round it greets the others, decides, and carries that out. */

import { Serial } from "../platform/serial.ts";
import { decide } from "./decide.ts";
import { Founder } from "./founder.ts";
import { Gate } from "./gate.ts";
import {
  type Answers,
  greet,
  hasMoved,
  HELLO_TIMEOUT_MS,
  isServed,
  isStandalone,
  keepsData,
  type Survey,
} from "./greetings.ts";
import { LateGreetings } from "./late_greetings.ts";
import { mayRetire } from "./leaving.ts";
import { type LocalNode, LocalState, type PeerOptions } from "./local_state.ts";
import { LocalServer } from "./local_server.ts";
import type { Round } from "./patience.ts";
import { PortWatch } from "./port_watch.ts";
import { problemOf } from "./problems.ts";
import { planRecovery } from "./recovery.ts";
import {
  isRotated,
  mustReplaceExposed,
  obstacleToRotation,
  rotationOf,
  SecretSwitch,
} from "./secret_switch.ts";
import { isDrainedAddress } from "./strangers.ts";
import { awaitOtherLeader, canCommit } from "./succession.ts";
import { surveyOf } from "./survey.ts";
import {
  generationMates,
  isMajority,
  isVoter,
  newestVoters,
  tallyOf,
  VOTERS_MIN,
  wantedVoters,
} from "./voters.ts";
import { pathsBelow } from "../cluster/registry.ts";
import { known } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import type { GracefulStop } from "../platform/graceful_stop.ts";
import { SINGLE_SLOT } from "../platform/limits.ts";
import type { Address, Call, Cancel, Services } from "../platform/ports.ts";
import { isTlsStage } from "../tls/transition.ts";
import { allServersLogIn } from "../ring/features.ts";
import { isStraggler, membersOf, settingsDifference } from "../ring/ring.ts";
import { admin } from "../rpc/messages.ts";
import { peers } from "../rpc/server_messages.ts";
import type { RecoverRequest, RecoveryPlan } from "../../proto/gen/kv/v1/admin.ts";
import type { MachineProblem, MachineStatus } from "../../proto/gen/kv/v1/kv.ts";
import { type Generation, type Greeting, Origin } from "../../proto/gen/kv/v1/peers.ts";
import { layoutOfGreeting } from "./layouts.ts";
import { Trouble } from "../platform/troubles.ts";

/**
 * The pause between two rounds of greeting the other machines, while something is amiss. `CALM_PAUSE_MS` applies while
 * all is well.
 */
const BUSY_PAUSE_MS = 200;
const CALM_PAUSE_MS = 1000;
/**
 * A machine that has called this one, but is not in its --peers, is polled with `Hello` for this long after its last
 * call.
 */
const CALLER_MS = 5000;
const LOG_PERIOD_MS = 10_000;
/** The most that the time between two rounds counts for a wait. If it was longer, this process was paused or busy. */
const STEP_MS_MAX = CALM_PAUSE_MS + HELLO_TIMEOUT_MS;

export class Peer {
  /** The coordinator of this machine's master and node. */
  readonly coordinator: Gate;
  readonly #server: LocalServer;
  readonly #secretSwitch: SecretSwitch;
  readonly #portWatch: PortWatch;
  readonly #late: LateGreetings;
  readonly #trouble: Trouble;
  #attached: { readonly state: LocalState; readonly founder: Founder } | undefined;
  /** The other machines' replies in the last round of greetings, or undefined before the first round. */
  #answers: Answers | undefined;
  /** When each machine last greeted this one, by address. */
  readonly #callers = new Map<Address, number>();
  /** The queue in which rounds of greetings and requests of `kv admin recover` run one at a time. */
  readonly #changes = new Serial();
  #cancelPause: Cancel = () => {};
  /** Whether the machine waits for its next round, and all was well in the last one. */
  #isResting = false;
  /** When a round last looked after this machine's ZooKeeper. */
  #steppedMs: number | undefined;
  /** Whether this machine has stopped greeting the others for good. */
  #isHalted = false;
  #isToRunAlone = false;
  /** Whether this machine has fenced its node, because another member has gone on alone. */
  #hasYielded = false;
  /** Since when neither this machine nor any that answers has had a ZooKeeper that serves. */
  #unservedSinceMs: number | undefined;
  /** Whether the machine has started empty, and has yet to see itself in the ring. */
  #isJoining = false;
  readonly #loggedMs = new Map<string, number>();

  constructor(private readonly options: PeerOptions) {
    const { world, zooKeeper, listedVoters, address } = options;
    const listed = known(
      listedVoters.find((voter) => voter.address === address),
      "this machine among its peers",
    );
    this.coordinator = new Gate(zooKeeper.coordinator);
    this.#server = new LocalServer(world, zooKeeper, listed.id, () => this.#hurry());
    this.#trouble = new Trouble(world, "peers");
    this.#late = new LateGreetings(world);
    this.#portWatch = new PortWatch(world.clock, zooKeeper);
    this.#secretSwitch = new SecretSwitch(options.secrets, options.config.root);
  }

  /**
   * Asks the peers whether this process may start. It runs before the node opens its directory, and changes nothing.
   *
   * @throws KvError `refused` if this process must not start
   */
  async check(): Promise<void> {
    const { world, address, listedVoters, config } = this.options;
    const { others } = await greet(world.transport, "", listedVoters.map((voter) => voter.address));
    if (others.some((other) => other.address === address)) {
      const what = `another kv server already answers at ${address}, which is the address of this one`;
      throw new KvError("refused", `${what}. Stop it first, or give this one its own address`);
    }
    for (const other of others.filter(({ serves }) => serves)) {
      const difference = settingsDifference(config, { ...layoutOfGreeting(other), levels: config.levels });
      if (difference === undefined) continue;
      const { name, own, created, fix } = difference;
      const what = `${name} is ${own} in the configuration, but the cluster was created with ${created}`;
      throw new KvError("refused", `${what}, which cannot be changed: ${fix}`);
    }
  }

  /** Serves the calls of the other machines at the node's port, and begins to greet those machines periodically. */
  attach(services: Services, node: LocalNode): void {
    const state = new LocalState(this.options, node, this.#server);
    const founder = new Founder(this.options, state, this.#server);
    this.#attached = { state, founder };
    this.#isJoining = node.clusterId === undefined;
    services.unary(peers.hello, ({ address, wantsProof }) => {
      if (address !== "") this.#callers.set(address, this.options.world.clock.monotonicMs());
      state.noteExposure();
      return wantsProof ? this.#provenGreeting() : this.#greeting();
    });
    services.unary(peers.report, (request) => state.report(request));
    services.unary(admin.recover, (request) => this.#changes.run(() => this.#recover(request)));
    this.#pause(0);
  }

  status(): MachineStatus {
    const survey = this.#lastSurvey();
    const voters = newestVoters(survey).voters.map(({ address }) => address);
    const { serves, isLastMember } = survey.own;
    const problem = this.#problem(survey);
    const reached = this.#reached();
    return { voters, serves, problem, isLastMember, blockedVoters: this.#portWatch.blocked, reached };
  }

  /** Whether a majority of the voters has answered the last round of greetings, and can vote. */
  get hasVoters(): boolean {
    if (this.#attached === undefined) return false;
    const { voters, able } = tallyOf(this.#lastSurvey());
    return isMajority(able, voters);
  }

  #reached(): Address[] {
    if (this.#answers === undefined) return [];
    const { others, absent } = this.#answers;
    const running = [...others, ...absent.filter(({ cause }) => cause !== "silent")];
    return [this.options.address, ...running.map(({ address }) => address)];
  }

  #problem(survey: Survey): MachineProblem | undefined {
    // The status names these links. Its greetings are large, so this machine takes the others for lost.
    if (this.#state.node.isBehindNarrowLinks) return undefined;
    if (this.#isToRunAlone) {
      const what = `${this.options.address} is the only machine that is left, and has no peers any more`;
      return { what, todo: "stop it, and start it without --peers", isWaiting: true };
    }
    const nowMs = this.options.world.clock.monotonicMs();
    const unservedMs = nowMs - (this.#unservedSinceMs ?? nowMs);
    const blockedPort = this.#portWatch.adviceAt(this.options.address);
    return this.#answers && problemOf(survey, { unservedMs, blockedPort });
  }

  /**
   * Changes the cluster's secret. Resolves when all members have the new one, and accept no other.
   *
   * @param tlsEndId identifies the end of a transition to TLS. For that, the secret changes only once
   */
  async rotateSecret(call: Call, tlsEndId?: string): Promise<void> {
    const { clock } = this.options.world;
    const generation = await this.#changes.run(async () => {
      if (this.#isHalted) {
        throw new KvError("refused", "this machine is stopping, or has been told to run alone");
      }
      const survey = await this.#survey();
      if (tlsEndId !== undefined && survey.own.generation?.tlsEndId === tlsEndId) {
        return survey.own.generation;
      }
      return await this.#beginRotation(survey, tlsEndId);
    });
    while (!isRotated(this.#lastSurvey(), generation)) {
      if (this.#isHalted || call.timeLeftMs() === 0) {
        throw new KvError("outcome-unknown", "the machines are still changing their secret. See kv status");
      }
      await clock.sleep(BUSY_PAUSE_MS);
    }
  }

  async #beginRotation(survey: Survey, tlsEndId?: string): Promise<Generation> {
    const rotation = rotationOf(survey, {
      ...this.#founder.newGeneration(survey, Origin.ROTATION),
      tlsEndId,
    });
    await this.#join(rotation, survey);
    this.options.world.log("info", "the machines change to a new secret, and restart their ZooKeepers");
    return rotation;
  }

  /** Stops this machine's ZooKeeper. If that has served, it waits until the others do without it. */
  async stop(stop: GracefulStop): Promise<void> {
    this.#halt();
    await this.#server.abortTrial();
    await this.#changes.ended();
    if (this.#attached?.state.files.isDrained()) return await this.#server.clear();
    const survey = this.#server.session && this.#lastSurvey();
    await this.#server.stop();
    const { world } = this.options;
    if (survey === undefined || await awaitOtherLeader(world, survey, stop)) return;
    world.log("warn", "this machine stops before the other voters have a leader");
  }

  get #state(): LocalState {
    return known(this.#attached, "the node").state;
  }

  get #founder(): Founder {
    return known(this.#attached, "the node").founder;
  }

  #halt(): void {
    this.#isHalted = true;
    this.#trouble.clear();
    this.#cancelPause();
  }

  #pause(pauseMs: number): void {
    if (this.#isHalted) return;
    this.#isResting = pauseMs === CALM_PAUSE_MS;
    this.#cancelPause = this.options.world.clock.after(pauseMs, async () => {
      this.#isResting = false;
      try {
        await this.#changes.run(() => this.#round());
        this.#trouble.resolve();
        const isCalm = this.coordinator.isOpen && this.#server.session &&
          this.#problem(this.#lastSurvey()) === undefined;
        this.#pause(isCalm ? CALM_PAUSE_MS : BUSY_PAUSE_MS);
      } catch (error) {
        this.#trouble.report(error);
        this.#pause(BUSY_PAUSE_MS);
      }
    });
  }

  /** Begins the next round at once. A failover may be waiting for what it finds. */
  #hurry(): void {
    if (!this.#isResting) return;
    this.#cancelPause();
    this.#pause(0);
  }

  async #round(): Promise<void> {
    if (this.#isHalted) return;
    const survey = await this.#survey();
    if (this.#isHalted) return;
    const { node } = this.#state;
    if (node.lastRing?.lastMember === node.self.id) return await this.#becomeLastMember();
    if (await mayRetire(survey, this.#server.session, this.options.config.root)) return this.#retire();
    this.#noteJoined(survey);
    this.#learnTlsStage(survey);
    this.#portWatch.advance(survey);
    if (isServed(survey)) this.#unservedSinceMs = undefined;
    else this.#unservedSinceMs ??= this.options.world.clock.monotonicMs();
    const problem = this.#problem(survey);
    if (problem?.isWaiting) {
      this.#logRarely("waiting for the other machines", { reason: problem.what, todo: problem.todo });
    }
    const decision = decide(survey);
    switch (decision.kind) {
      case "refuse":
        this.#halt();
        return this.options.failed(new KvError("refused", decision.reason));
      case "wait":
        return await this.#server.stop();
      case "yield":
        return await this.#yield(decision.to);
      case "try":
        return await this.#server.try();
      case "join":
        return await this.#join(decision.generation, survey);
      case "found":
        return await this.#join(this.#founder.newGeneration(survey, decision.origin), survey);
      case "resume":
        return await this.#founder.advance(decision.generation, survey);
      case "stay":
        return await this.#stay(survey);
    }
  }

  async #survey(): Promise<Survey> {
    const { world: { transport }, address } = this.options;
    const expected = this.#toGreet();
    // The flags may name only machines that have been replaced since. A machine that has moved has no saved voters.
    const voters = this.#state.greeting().voters.map((voter) => voter.address).filter((each) =>
      each !== address
    );
    const { others, absent } = await greet(transport, address, new Set([...expected, ...voters]));
    // A saved voter that is silent may have moved, and answer at an address of --peers. `tallyOf` tells that.
    this.#answers = {
      others,
      absent: absent.filter((each) => expected.has(each.address) || each.cause !== "silent"),
    };
    return this.#lastSurvey();
  }

  /**
   * Returns the addresses to greet: those of --peers, those that have called, and those that a serving ensemble is in
   * touch with.
   *
   * The addresses in the ring do not count, since it may come from a copy of another cluster's disks. Nor does an
   * address of --peers that was drained: a machine that takes it over, and wants to join, calls.
   */
  #toGreet(): Set<Address> {
    const { world: { clock }, address } = this.options;
    for (const [caller, atMs] of this.#callers) {
      if (clock.monotonicMs() - atMs > CALLER_MS) this.#callers.delete(caller);
    }
    const before = this.#lastSurvey();
    const serving = generationMates(before).filter(({ serves }) => serves);
    const known = serving.flatMap(({ voters, mates }) => [...voters.map((voter) => voter.address), ...mates]);
    const listed = before.own.peers.filter((each) => !isDrainedAddress(before.own, each));
    const addresses = new Set([...listed, ...known, ...this.#callers.keys()]);
    addresses.delete(address);
    return addresses;
  }

  #lastSurvey(): Survey {
    return surveyOf(this.#state.greeting(), this.#answers ?? { others: [], absent: [] });
  }

  #greeting(): Greeting {
    const survey = this.#lastSurvey();
    const mates = generationMates(survey).filter((machine) => machine !== survey.own);
    return { ...survey.own, mates: mates.map(({ address }) => address) };
  }

  async #provenGreeting(): Promise<Greeting> {
    const serves = await canCommit(this.#server.session, this.options.config.root);
    return { ...this.#greeting(), serves };
  }

  /**
   * Moves this machine into another generation of the ZooKeeper ensemble. If ZooKeeper's data must go, it goes before
   * the generation is saved, so that it can never be taken for the new generation's.
   */
  async #join(generation: Generation, { own }: Survey): Promise<void> {
    if (keepsData(own, generation)) {
      await this.#server.stop();
    } else {
      this.coordinator.shut();
      await this.#server.clear();
    }
    this.#state.save(generation);
    const message = generation.isOpen
      ? "joining the ensemble of the peers"
      : "founding an ensemble with the peers";
    this.options.world.log("info", message, { generation: generation.number });
  }

  /**
   * Leaves the ensemble, because another member has gone on alone. Without ZooKeeper's data, the machines that were
   * left behind elect no leader, also when the survivor is silent.
   */
  async #yield(survivor: Greeting): Promise<void> {
    if (this.#hasYielded) return;
    await this.#leaveEnsemble();
    this.#hasYielded = true;
    this.options.world.log("warn", "another machine has gone on alone, so this one serves no more", {
      survivor: survivor.address,
    });
  }

  async #leaveEnsemble(): Promise<void> {
    this.coordinator.shut();
    await this.#server.clear();
    await this.#state.node.fence();
  }

  async #stay(survey: Survey): Promise<void> {
    this.#hasYielded = false;
    const { own } = survey;
    const { generation } = own;
    if (hasMoved(own) || isStandalone(own) || generation?.isOpen === false) return await this.#server.stop();
    // Its small votes would get through, so its ZooKeeper could win every election, and never copy its data to a follower.
    if (this.#state.node.isBehindNarrowLinks) return await this.#server.stop();
    await this.#server.keepRunning(this.#roundOf(survey));
    if (generation === undefined) return await this.#joinLegacyEnsemble(survey);
    // A new cluster takes no write before it can survive the death of a machine.
    if (generation.origin !== Origin.NEW_CLUSTER || own.voters.length >= VOTERS_MIN || own.clusterId !== "") {
      this.coordinator.admit();
    }
    await this.#secretSwitch.advance(survey, this.#server.session);
    if (this.#isRotationDue(survey)) await this.#beginRotation(survey);
    else await this.#changeVoters(survey);
  }

  /** Whether the cluster has come to need a login, and this machine can now replace the secret from before. */
  #isRotationDue(survey: Survey): boolean {
    const ring = this.#state.node.lastRing;
    // A machine of 0.9 does not say whether it admits anybody.
    if (ring === undefined || !allServersLogIn(ring)) return false;
    if (!this.options.credentials.isGuarded || !mustReplaceExposed(survey)) return false;
    const reason = obstacleToRotation(survey);
    if (reason === undefined) return true;
    this.#logRarely("the secret from before the password is still valid", { reason });
    return false;
  }

  #roundOf(survey: Survey): Round {
    const nowMs = this.options.world.clock.monotonicMs();
    const stepMs = Math.min(nowMs - (this.#steppedMs ?? nowMs), STEP_MS_MAX);
    this.#steppedMs = nowMs;
    const { lastRing: ring, silences } = this.#state.node;
    const late = this.#late.advance(survey);
    // The node's pings do not reach a machine that is very slow, or has a new address.
    for (const { nodeId } of [...survey.others, ...late]) silences?.heard(nodeId);
    const stragglers = (ring === undefined ? [] : membersOf(ring)).filter(isStraggler).map(({ address }) =>
      address
    );
    return { survey, late, stragglers, stepMs };
  }

  async #joinLegacyEnsemble({ own }: Survey): Promise<void> {
    if (!own.isMember) {
      const ring = await this.#server.session?.get(pathsBelow(this.options.config.root).ring);
      if (ring === undefined) return;
      this.#state.save(undefined);
    }
    this.coordinator.admit();
  }

  /**
   * Changes ZooKeeper's voters if that is due, and this is the first voter that serves. Any voter could do it safely,
   * since a change names the version that it replaces.
   */
  async #changeVoters(survey: Survey): Promise<void> {
    const { voters, version } = newestVoters(survey);
    const first = generationMates(survey).find(({ address, serves }) => serves && isVoter(voters, address));
    const wanted = first === survey.own && version > 0 ? wantedVoters(survey) : undefined;
    if (wanted === undefined) return;
    await this.options.zooKeeper.changeVoters(wanted, version);
    const addresses = wanted.map(({ address }) => address).join();
    this.options.world.log("info", "the voters of ZooKeeper have changed", { voters: addresses });
  }

  /**
   * Prepares this machine to run alone after `kv admin keep-only`. Its ZooKeeper keeps running, since the other
   * machines may not have read the last ring yet.
   */
  async #becomeLastMember(): Promise<void> {
    await this.#state.becomeLastMember();
    this.#isToRunAlone = true;
    this.#halt();
    this.options.world.log("warn", "only this machine is kept. Stop it, and start it without --peers");
  }

  #retire(): void {
    this.#state.files.markDrained();
    this.#halt();
    this.options.retired();
  }

  /** Learns from the other machines that the transition to TLS is over, before an empty machine gets their secret. */
  #learnTlsStage({ others }: Survey): void {
    for (const { tlsStage } of others) {
      // No other machine may open the transition.
      if (isTlsStage(tlsStage) && tlsStage !== "transition") {
        this.options.world.certificates?.transition?.advanceTo(tlsStage);
      }
    }
  }

  #noteJoined({ own: { nodeId, ringMembers, msn } }: Survey): void {
    if (!this.#isJoining || !ringMembers.some((member) => member.nodeId === nodeId)) return;
    this.#isJoining = false;
    const { world: { log }, config: { copies } } = this.options;
    // A machine that has lost its directory is in the ring twice for a while.
    const machines = new Set(ringMembers.map(({ address }) => address)).size;
    if (msn !== SINGLE_SLOT || machines <= copies) return;
    const message = `a single-slot cluster keeps ${copies} replicas, so further machines add no capacity. ` +
      "They stand by to replace a machine that fails";
    log("info", message, { machines });
  }

  async #recover({ isConfirmed, missing, isAlone, by }: RecoverRequest): Promise<RecoveryPlan> {
    if (this.#isHalted) {
      throw new KvError("refused", "this machine is stopping, or has been told to run alone");
    }
    const survey = await this.#survey();
    const plan = planRecovery(survey, isAlone);
    if (!isConfirmed) return plan;
    if (plan.missing.join() !== missing.join()) {
      throw new KvError("refused", "a machine has started or stopped meanwhile. Nothing was done: try again");
    }
    if (!isAlone) await this.#checkZooKeeper();
    this.options.world.log(
      "warn",
      "an operator gives up the missing machines: acknowledged writes may be lost",
      {
        missing: missing.join(),
        by,
      },
    );
    if (isAlone) await this.#prepareToRunAlone(by);
    else await this.#join(this.#founder.newGeneration(survey, Origin.RECOVERY, by), survey);
    return plan;
  }

  /**
   * Checks by a test start that ZooKeeper can run on this machine, before it founds a new ensemble.
   *
   * @throws KvError `refused` if it cannot
   */
  async #checkZooKeeper(): Promise<void> {
    if (!this.#server.isTried) await this.#server.try();
    if (this.#server.isTried) return;
    const reason = this.#server.failure ?? "the machine is stopping";
    throw new KvError(
      "refused",
      `ZooKeeper cannot run on ${this.options.address}, so nothing was done: ${reason}`,
    );
  }

  async #prepareToRunAlone(by: string): Promise<void> {
    this.#state.becomeSurvivor(by);
    this.#isToRunAlone = true;
    this.#halt();
    await this.#leaveEnsemble();
  }

  #logRarely(message: string, fields: Record<string, unknown>): void {
    const { clock, log } = this.options.world;
    if (clock.monotonicMs() - (this.#loggedMs.get(message) ?? -Infinity) < LOG_PERIOD_MS) return;
    this.#loggedMs.set(message, clock.monotonicMs());
    log("info", message, fields);
  }
}
