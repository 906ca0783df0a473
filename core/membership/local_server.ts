/** Keeps this machine's ZooKeeper server running, with the right voters and only with data that it may use. */

import { missingMembers } from "./decide.ts";
import { ElectionWatch } from "./election_watch.ts";
import { isLegacy, isServed, present, type Survey } from "./greetings.ts";
import { dependsOnSlowVoter, Patience, type Round } from "./patience.ts";
import { isSwitched } from "./secret_switch.ts";
import { generationMates, isMajority, isVoter, newestVoters, ownVoterId } from "./voters.ts";
import type { LocalZooKeeper, Setup } from "./zookeeper.ts";
import type { Session } from "../coordination/coordinator.ts";
import type { Address, World } from "../platform/ports.ts";
import { Trouble } from "../platform/troubles.ts";

/**
 * After a power loss, a member waits until each missing peer has been greeted in vain for this long, so that the master
 * sees the rings of all.
 */
const PEERS_WAIT_MS = 10_000;
/**
 * A ZooKeeper server that has not joined its serving peers for this many rounds of greetings, about 30 s, is restarted
 * without data. The number doubles each time, because on an overloaded machine Java may only be slow to start.
 */
const STUCK_ROUNDS = 150;
/**
 * The first pause between two starts of ZooKeeper. It doubles with each start after which the server did not get to
 * serve.
 */
const RESTART_MS_MIN = 250;
const RESTART_MS_MAX = 10_000;
/** After this many starts in a row that did not get to serve, ZooKeeper's data is taken to be corrupt. */
const FAILED_STARTS_MAX = 5;
/**
 * The numbers of failed starts after which a trial runs: a start without data. If that fails too, the data is not to
 * blame, and the count begins again.
 */
const TRIALS_AFTER_STARTS = [2, FAILED_STARTS_MAX];
/**
 * How long a successful test start of ZooKeeper counts as proof that it can run. TRIAL_PAUSE_MS is the pause after a
 * test start that has failed.
 */
const TRIAL_VALID_MS = 60_000;
const TRIAL_PAUSE_MS = 3000;

export class LocalServer {
  /** The configuration of the server's last start, or undefined if it was stopped since. */
  #setup: Setup | undefined;
  /** A client session at this machine's ZooKeeper server. Its being connected shows that the server serves. */
  #session: Session | undefined;
  #isConnecting = false;
  #stuckRounds = 0;
  #stuckRoundsMax = STUCK_ROUNDS;
  /**
   * How often this machine's ZooKeeper server has been started since it last served clients, or was stopped on purpose.
   */
  #starts = 0;
  #notBeforeMs = 0;
  #isWaitingForPeers = true;
  /** For how long each machine that this one waits for has been greeted in vain, by address. */
  #missedMs = new Map<Address, number>();
  /** The watch on the elections of the server's current run. */
  #elections: ElectionWatch | undefined;
  readonly #patience = new Patience();
  /** Whether the server's current run has been seen to listen for votes. */
  #isListening = false;
  #trial: { readonly atMs: number; readonly failure: string | undefined } | undefined;
  #isOnTrial = false;
  /** Reported when the server ends by itself or fails a test start, until it serves. */
  readonly #trouble: Trouble;

  /**
   * `preferredId` is the ZooKeeper server ID that this machine takes if it is free. `lostLeader` is called when the
   * server ceases to serve.
   */
  constructor(
    private readonly world: Pick<World, "clock" | "log">,
    private readonly zooKeeper: LocalZooKeeper,
    private readonly preferredId: number,
    private readonly lostLeader: () => void,
  ) {
    this.#trouble = new Trouble(world, "zookeeper");
  }

  /** The ID under which the server runs; 0 if it does not. */
  get id(): number {
    return this.#setup?.id ?? 0;
  }

  /** Whether the server runs with the long time limits, or is about to. */
  get isPatient(): boolean {
    return this.#patience.isPatient;
  }

  /** Whether the server has been started, and does not listen for votes yet. */
  get isStarting(): boolean {
    return this.#setup !== undefined && !(this.#isListening && this.zooKeeper.isRunning);
  }

  /** Whether the server has data, and can start with it. */
  get canVote(): boolean {
    return this.#starts <= FAILED_STARTS_MAX && this.zooKeeper.hasData() && this.#damage === undefined;
  }

  /**
   * Why ZooKeeper cannot run on this machine, by its last test start without data. It is undefined if none has failed.
   */
  get failure(): string | undefined {
    return this.#trial?.failure;
  }

  /** Whether a recent test start without data has shown that ZooKeeper can run on this machine. */
  get isTried(): boolean {
    return this.failure === undefined && this.#sinceTrialMs < TRIAL_VALID_MS;
  }

  get #sinceTrialMs(): number {
    return this.world.clock.monotonicMs() - (this.#trial?.atMs ?? -Infinity);
  }

  /**
   * Why the server's saved list of voters cannot be trusted, if so. That does not matter while it runs, since it has
   * the list in memory.
   */
  get #damage(): string | undefined {
    return this.zooKeeper.isRunning ? undefined : this.zooKeeper.damage();
  }

  /** A connected session, if the server serves. */
  get session(): Session | undefined {
    return this.#session?.state === "connected" ? this.#session : undefined;
  }

  /**
   * Whether {@link found} may be called now. If the server of an earlier call has ended, this reports its output, and
   * tests whether ZooKeeper can run at all.
   */
  async mayFound(): Promise<boolean> {
    const hasEnded = this.#setup?.isFounder === true && !this.zooKeeper.isRunning;
    if (hasEnded) this.#reportEnd();
    if (hasEnded || this.failure !== undefined) await this.try();
    return this.failure === undefined;
  }

  /** Starts an ensemble of one, without data. */
  async found({ own }: Survey): Promise<void> {
    await this.clear();
    const list = { voters: own.generation!.firstVoters, version: 0 };
    const { isPatient } = this;
    this.#start({ id: list.voters[0]!.id, list, certificate: own.generation, isFounder: true, isPatient });
  }

  /**
   * Stops this machine's ZooKeeper server, and tests by a start without data whether it can run at all. It does nothing
   * if such a test has failed recently.
   */
  async try(): Promise<void> {
    if (this.failure !== undefined && this.#sinceTrialMs < TRIAL_PAUSE_MS) return;
    await this.#end();
    this.#isOnTrial = true;
    const failure = await this.zooKeeper.trial();
    if (!this.#isOnTrial) return;
    this.#isOnTrial = false;
    if (failure !== undefined) this.#trouble.report(failure);
    else if (this.failure !== undefined) this.#trouble.resolve();
    this.#trial = { atMs: this.world.clock.monotonicMs(), failure };
    if (failure !== undefined) this.#starts = 0;
  }

  /** Ends a test start of ZooKeeper that is under way, without a result. */
  async abortTrial(): Promise<void> {
    if (!this.#isOnTrial) return;
    this.#isOnTrial = false;
    await this.zooKeeper.stop();
  }

  /**
   * Starts or restarts this machine's ZooKeeper as needed. Call it after each round of greetings, unless the machine
   * takes part in founding an ensemble whose first ring is not written yet.
   */
  async keepRunning(round: Round): Promise<void> {
    const { survey } = round;
    if (this.#setup === undefined && !this.#mayStart(round)) return;
    if (this.failure !== undefined) return await this.try();
    this.#patience.advance(round);
    if (this.zooKeeper.isRunning && this.#setup?.isPatient === !this.isPatient) {
      await this.#endForOtherLimits();
    }
    const reason = this.#whyUnusable(round);
    if (reason !== undefined) {
      const { output } = this.zooKeeper;
      this.world.log("warn", "ZooKeeper starts again without its data", { reason, output });
      // The survey describes the data that is gone now, so the next round starts the server.
      return await this.clear();
    }
    const id = ownVoterId(survey, this.preferredId);
    if (this.#setup !== undefined && this.#setup.id !== id) await this.stop();
    if (this.zooKeeper.isRunning) {
      this.connect();
      this.#isListening ||= survey.own.serves || await this.zooKeeper.isListening();
      return await this.#mendElection(survey);
    }
    if (this.world.clock.monotonicMs() < this.#notBeforeMs) return;
    if (this.#setup !== undefined) this.#reportEnd();
    if (TRIALS_AFTER_STARTS.includes(this.#starts)) {
      await this.try();
      if (!this.isTried) return;
    }
    this.#start(this.#setupOf(survey, id));
  }

  #reportEnd(): void {
    const { output } = this.zooKeeper;
    // One end is no fault yet: a renewal of the certificates ends the server too.
    if (this.#starts === 0) this.world.log("warn", "ZooKeeper has ended, and starts again", { output });
    else this.#trouble.report(output.replaceAll("\n", " ") || "it has ended without a message");
  }

  /** Ends the server, which reads its limits only when it starts. That run does not count as a failed start. */
  async #endForOtherLimits(): Promise<void> {
    if (this.isPatient) {
      this.world.log("warn", "a voter misses the time limits, so ZooKeeper restarts with long ones");
    } else this.world.log("info", "all voters are well, so ZooKeeper restarts with its short time limits");
    this.#starts = Math.max(0, this.#starts - 1);
    this.#notBeforeMs = 0;
    await this.#end();
  }

  async #mendElection(survey: Survey): Promise<void> {
    const ids = this.#elections?.toReconnect(survey) ?? [];
    if (ids.length === 0) return;
    this.world.log("info", "ZooKeeper finds no leader, so it connects anew to other voters", {
      ids: ids.join(),
    });
    await this.zooKeeper.reconnect(ids);
  }

  /** Opens {@link session} in the background, unless it is open. */
  connect(): void {
    if (this.session !== undefined) {
      this.#starts = 0;
      this.#trouble.resolve();
    }
    const isAlive = this.#session?.state === "connected" || this.#session?.state === "suspended";
    if (isAlive || this.#isConnecting) return;
    this.#isConnecting = true;
    this.#openSession().catch(() => {}).finally(() => this.#isConnecting = false);
  }

  /**
   * Opens this machine's session at its server. The server counts as serving only once its data would survive a power
   * loss.
   */
  async #openSession(): Promise<void> {
    const setup = this.#setup;
    const session = await this.zooKeeper.coordinator.open();
    try {
      await this.zooKeeper.makeDurable().catch((error) => {
        if (setup === this.#setup) this.#trouble.report(error);
        throw error;
      });
      if (setup !== this.#setup) return;
      this.#session = session;
      session.onState((state) => {
        if (state === "suspended") this.lostLeader();
      });
    } finally {
      if (this.#session !== session) await session.close();
    }
  }

  async stop(): Promise<void> {
    this.#stuckRounds = 0;
    this.#starts = 0;
    this.#notBeforeMs = 0;
    await this.#end();
  }

  async #end(): Promise<void> {
    void this.#session?.close();
    this.#session = undefined;
    this.#setup = undefined;
    await this.zooKeeper.stop();
  }

  /** Stops the server, and sets its data aside. */
  async clear(): Promise<void> {
    this.#isWaitingForPeers = false;
    await this.stop();
    this.zooKeeper.setAside();
  }

  #start(setup: Setup): void {
    this.#setup = setup;
    const pauseMs = Math.min(RESTART_MS_MIN * 2 ** this.#starts, RESTART_MS_MAX);
    this.#notBeforeMs = this.world.clock.monotonicMs() + pauseMs;
    this.#starts++;
    this.#isListening = false;
    this.#elections = new ElectionWatch(this.world.clock);
    this.zooKeeper.start(setup);
  }

  #mayStart({ survey, stepMs }: Round): boolean {
    const { own, others, absent } = survey;
    // An empty machine needs a server only to join an ensemble without a generation. That server cannot vote.
    if (!own.isMember) return others.some(isLegacy);
    const silent = absent.filter(({ address, cause }) => cause === "silent" && own.peers.includes(address));
    // The ring knows the members better than --peers does, which may name machines that have been replaced.
    const missing = (own.ringVersion === 0 ? silent : missingMembers(survey))
      .filter(({ address }) => !present(survey).some((each) => each.address === address));
    const before = this.#missedMs;
    this.#missedMs = new Map(
      missing.map(({ address }) => [address, (before.get(address) ?? -stepMs) + stepMs]),
    );
    const isOver = this.#missedMs.values().every((missedMs) => missedMs >= PEERS_WAIT_MS);
    if (isOver || isServed(survey)) this.#isWaitingForPeers = false;
    return !this.#isWaitingForPeers;
  }

  /** Why the server must give up its data; undefined if it may keep it. */
  #whyUnusable(round: Round): string | undefined {
    const { survey, survey: { own } } = round;
    const damage = this.#damage;
    if (damage !== undefined) return damage;
    const newest = newestVoters(survey);
    const wasOnlyVoter = own.votersVersion > 0 && own.voters.every(({ address }) => address === own.address);
    if (wasOnlyVoter && newest.version > own.votersVersion) {
      return "its data dates from when it was the only voter, so it would elect itself";
    }
    if (!this.zooKeeper.isRunning && own.canVote && !this.#hasOwnList(survey)) {
      return "its data does not fit its list of voters";
    }
    const serving = generationMates(survey).filter(({ address, serves }) =>
      serves && isVoter(newest.voters, address)
    );
    const answering = present(survey).filter(({ address }) => isVoter(newest.voters, address));
    // If a voter is out of reach, that may be the leader, and nothing is wrong with this server.
    const isLeftOut = !own.serves && answering.length === newest.voters.length &&
      isMajority(serving.length, newest.voters);
    // A leader with the short limits drops a slow follower. Its data is sound, and the next election may need it.
    this.#stuckRounds = isLeftOut && !dependsOnSlowVoter(round) ? this.#stuckRounds + 1 : 0;
    if (own.serves) this.#stuckRoundsMax = STUCK_ROUNDS;
    if (this.#stuckRounds <= this.#stuckRoundsMax) return undefined;
    this.#stuckRoundsMax *= 2;
    return "it does not follow the other voters, which serve";
  }

  /**
   * Whether ZooKeeper's saved list of voters belongs to the machine's present generation of the ensemble. ZooKeeper
   * saves the list only within a generation, after it has copied the data. With data and an outdated list from
   * elsewhere, it could form a majority of its own.
   */
  #hasOwnList({ own: { generation } }: Survey): boolean {
    const hasSavedList = this.zooKeeper.savedVoters() !== undefined;
    if (generation === undefined) return !hasSavedList;
    return hasSavedList || isSwitched(generation);
  }

  /**
   * Returns the configuration with which to start this machine's ZooKeeper under the server ID `id`. ZooKeeper starts
   * only with a list of voters that names it. If the leader's list does not, it follows without a vote.
   */
  #setupOf(survey: Survey, id: number): Setup {
    const { address, generation } = survey.own;
    const common = { id, certificate: generation, isFounder: false, isPatient: this.isPatient };
    const saved = this.zooKeeper.savedVoters();
    const isListed = saved?.voters.some((voter) => voter.id === id && voter.address === address) ?? false;
    if (saved !== undefined && isListed && this.zooKeeper.hasData()) return { ...common, list: saved };
    const others = newestVoters(survey).voters.filter((voter) => voter.address !== address);
    return { ...common, list: { voters: [...others, { id, address }], version: 0 } };
  }
}
