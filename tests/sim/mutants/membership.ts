/** Bugs in how the machines of `kv server --peers` start, vote and recover. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

function foundBy(test: string, filter: string, ...rows: Row[]): Mutant[] {
  return mutantsOf("core", { test: `tests/unit/membership/${test}_test.ts`, filter }, rows);
}

export const MEMBERSHIP_MUTANTS: readonly Mutant[] = [
  ...foundBy("start", "has begun to join", [
    "an empty ZooKeeper votes",
    "membership/local_server.ts",
    "certificate: generation, isFounder: false",
    "certificate: generation, isFounder: true",
    "with a stale machine, it elects an old ring",
  ]),
  ...foundBy("start", "two empty machines", [
    "a majority of empty machines founds a cluster",
    "membership/decide.ts",
    "return absent.length === 0 &&",
    "return absent.length < others.length + 1 &&",
    "the survivor is shut out",
  ], [
    "a survivor refills two empty machines by itself",
    "membership/decide.ts",
    "return isComplete ? Origin.COMPLETE_DATA : undefined;",
    "return isComplete || holders.length > 0 ? Origin.COMPLETE_DATA : undefined;",
    "a stale survivor drops writes without anybody's consent",
  ]),
  ...foundBy("start", "takes no write before three", [
    "a new cluster serves with one voter",
    "membership/peer.ts",
    "own.voters.length >= VOTERS_MIN",
    "own.voters.length >= VOTERS_MIN - 2",
    "the founder's death stops a cluster that has reported ready",
  ]),
  ...foundBy("start", "the logs choose the owner", [
    "the saved ring chooses the owner of a new generation",
    "membership/first_ring.ts",
    "replicaOf(b).lastEpoch - replicaOf(a).lastEpoch ||",
    "wasOwner(b) - wasOwner(a) ||",
    "writes after the last failover are lost",
  ]),
  ...foundBy("start", "copies of all disks", [
    "a moved directory starts its saved ZooKeeper",
    "membership/local_state.ts",
    'return saved === this.options.address ? "" : saved;',
    "return saved.slice(0, 0);",
    "the copy votes in the original ensemble",
  ], [
    "a new generation keeps the certificate",
    "membership/founder.ts",
    "...zooKeeper.newCertificate(),",
    "...zooKeeper.newCertificate(), ...survey.own.generation && { certificate: survey.own.generation.certificate },",
    "the old ensemble can absorb the new one",
  ]),
  ...foundBy("voters", "never count as empty", [
    "a machine that refuses the login counts as empty",
    "membership/decide.ts",
    "return absent.length === 0 &&",
    'return absent.every(({ cause }) => cause === "denied") &&',
    "two machines with a mistyped password found a second cluster",
  ]),
  ...foundBy("voters", "all founders can be replaced", [
    "the voters come from the flags after a change",
    "membership/local_server.ts",
    "const saved = this.zooKeeper.savedVoters();\n",
    "const saved = { version: 2 ** 50, voters: survey.own.peers.map((address) => ({ id, address })) };\n",
    "after a restart, the machines disagree about the majority",
  ]),
  ...foundBy("voters", "only a machine that follows", [
    "a candidate gets a vote without a check",
    "membership/voters.ts",
    "({ serves, voterId }) => serves &&",
    "({ voterId }) =>",
    "ZooKeeper counts a voter that does not run",
  ]),
  ...foundBy("voters", "was the only voter", [
    "a disk of the only voter elects itself",
    "membership/local_server.ts",
    "if (wasOnlyVoter &&",
    "if (wasOnlyVoter && newest.voters.length === 0 &&",
    "one generation has two ensembles",
  ]),
  ...foundBy("members", "keeps its vote until", [
    "a removed voter stops before the extra write",
    "membership/leaving.ts",
    "  await commitAnything(session, `${root}/retiring-${own.nodeId}`);\n",
    "",
    "an election may still need it",
  ], [
    "a drained machine retires with its vote",
    "membership/leaving.ts",
    " || isVoter(newestVoters(survey).voters, own.address)",
    "",
    "the next failure leaves no majority",
  ]),
  ...foundBy("members", "name only founders", [
    "a member greets only the machines of its flags",
    "membership/peer.ts",
    "new Set([...expected, ...voters])",
    "expected",
    "after a restart, the machines take each other for lost",
  ]),
  ...foundBy("members", "a dead voter of five", [
    "a drain leaves five voters among four machines",
    "membership/voters.ts",
    "drained.length > 0 ? Math.min(voters.length, VOTERS_MIN) : voters.length",
    "voters.length",
    "a machine that is gone counts as a voter for good",
  ]),
  ...mutantsOf("core", { test: "tests/unit/master/removal_test.ts" }, [[
    "a drained machine joins again",
    "master/members.ts",
    " && !isDrained(ring, ref.id) && ring.lastMember",
    " && ring.lastMember",
    "a machine that was removed gets data again",
  ], [
    "keep-only keeps a machine that is not in sync",
    "master/removal.ts",
    "return isInSync && canHave(",
    "return canHave(",
    "acknowledged writes are lost",
  ]]),
  ...foundBy("voters", "a spare must be in the ring", [
    "a machine outside the ring gets a vote",
    "membership/voters.ts",
    "voters.length < VOTERS_MIN || isListed(other)",
    "voters.length < VOTER_ID_MAX || isListed(other)",
    "a copy of a volume votes in the original cluster",
  ]),
  ...mutantsOf("core", { test: "tests/e2e/long/recover_test.ts", filter: "names the version" }, [[
    "a change of the voters names no version",
    "coordination/zookeeper_reconfig.ts",
    "writeBigInt64BE(BigInt(version))",
    "writeBigInt64BE(BigInt(Math.min(-1, version)))",
    "a late change undoes a newer one",
  ]]),
  ...mutantsOf("commands", { test: "tests/e2e/long/recover_test.ts", filter: "admits only its own" }, [[
    "the quorum trusts the CA",
    "zookeeper/configuration.ts",
    "quorum === undefined ? stores :",
    "quorum === undefined || stores !== undefined ? stores :",
    "any user's certificate can take part in elections",
  ]]),
  ...mutantsOf("commands", { test: "tests/e2e/long/recover_test.ts", filter: "--alone forgets" }, [[
    "a lone start uses the old coordinator",
    "server/peers/last_member.ts",
    'of ["coordinator", "zookeeper"]',
    'of ["zookeeper"]',
    "its ring dates from before the server had peers",
  ]]),
];
