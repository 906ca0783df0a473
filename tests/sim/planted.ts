/**
 * Faults that a programmer could make. `deno task sim:mutants` plants each of them in a copy of the program, and the
 * simulation must notice it.
 *
 * The simulation did not notice these, so it proves nothing about them. Unit tests look at most of them:
 * - a client does not say that it has sent a write before (300 seeds)
 * - the lost reply of a ring write is taken for success
 * - a write is sent again under a new client id
 * - a snapshot of rotten data ends the owner's process (190 seeds). The files of a run are so short that a process seldom
 *   reads what was on the disk before its start.
 * - a write that the full disk refused stays (200 seeds)
 * - an old copy is deleted with records of its own that nobody acknowledged (500 seeds)
 * - compaction does not sync its own file
 * - a slow watch is told further keys before earlier changes (60 runs of "programs")
 * - a list leaves out the slots that have no owner in an old ring (60 seeds)
 */

/** A change of the program: the text to be found, exactly once, and what stands there instead. */
export interface Edit {
  /** From the root of the project. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

/** A fault to plant in the program. */
export interface Planted extends Edit {
  readonly name: string;
  /** Where two look after the same thing, neither must. */
  readonly also?: readonly Edit[];
  /** Says what it breaks, and so how the simulation can see it. */
  readonly why: string;
  /** The kind of run that shows it best, see `Plan`. */
  readonly profile?: string;
}

export const PLANTED: readonly Planted[] = [
  {
    name: "a copy given up while it is listed",
    file: "core/replication/progress.ts",
    find: "const { counts, owner } = this;",
    replace: "const { owner } = this;\n    const counts = false as boolean;",
    also: [{
      // What a member in sync lacks is in the owner's memory, as long as nobody gets a snapshot instead.
      file: "core/replication/progress.ts",
      find: "(fork === owner.lastLsn || owner.recordAt(fork + 1) !== undefined)",
      replace: "fork === owner.lastLsn",
    }, {
      file: "core/replication/replica.ts",
      find: 'if (isr.some((ref) => sameRef(ref, self))) return "the ring lists its copy as in sync";',
      replace: "void isr;",
    }],
    why: "a member in sync lets go of what it has acknowledged",
  },
  {
    name: "a snapshot without the log behind it",
    file: "core/replication/progress.ts",
    find: "this.nextLsn = lsn + 1;",
    replace: "this.nextLsn = Math.max(lsn + 1, this.owner.lastLsn);",
    why: "the follower has a gap",
  },
  {
    name: "a snapshot without the results of clients",
    file: "core/storage/snapshot.ts",
    find: "sessionsToBytes(slot.sessions)",
    replace: "new Uint8Array(0)",
    why: "a retry at the new owner is executed again",
  },
  {
    name: "an entry left out of a snapshot",
    file: "core/storage/snapshot.ts",
    find: "if (!places.isOf(row, slot.slot)) continue;",
    replace: "if (!places.isOf(row, slot.slot) || places.version(row) % 5 === 0) continue;",
    why: "the copy lacks a key",
  },
  {
    name: "a snapshot that leaves the clients' results as they were",
    file: "core/storage/snapshot.ts",
    find: "    slot.sessions.replace(sessionsFromBytes(Buffer.concat(results)));\n",
    replace: "",
    why: "the copies are not the same, and a retry at a new owner is executed again",
  },
  {
    name: "an old copy deleted without asking its owner",
    file: "core/replication/leftovers.ts",
    find: "const { slots } = await transport.call(address, cluster.mayDelete, request, CALL_TIMEOUT_MS);",
    replace: "const slots = request.copies.map(({ position }) => position!.slot);",
    why: "nobody looks whether it has records that nobody else has, or is in sync by a newer ring",
  },
  {
    name: "an old copy deleted although it counts",
    file: "core/replication/leftovers.ts",
    find: "if (inSync.followers.some(({ ref }) => ref.id === id)) return",
    replace: "if (inSync.followers.length > 99) return",
    also: [{
      file: "core/ring/placement.ts",
      find: "followersOf(ring, slot, placement).some((ref) => ref.id === id);",
      replace: 'followersOf(ring, slot, placement).some((ref) => ref.id === "");',
    }],
    why: "a member in sync has nothing any more of what it acknowledged",
  },
  {
    name: "checksums of values not looked at",
    file: "core/storage/entries/data_record.ts",
    find: "  return crc32Within(bytes, from + 8, to);",
    replace: "  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(from + 4, true);",
    why: "rot is served as data",
    profile: "disks",
  },
  {
    name: "an unreadable sector ends the node",
    file: "core/storage/entries/data_file.ts",
    find: '    if (!(error instanceof DiskError && error.fault === "io")) throw error;\n    return false;',
    replace: "    throw error;",
    why: "its folder never opens again",
  },
  {
    name: "no sync before the answer",
    file: "core/storage/log/group_commit.ts",
    find: "if (this.#syncsNow(group)) this.writer.syncNow();\n        else await this.writer.sync();",
    replace: "await Promise.resolve();",
    why: "an acknowledged write is lost with the power",
  },
  {
    name: "a failed sync is ignored",
    file: "core/storage/log/group_commit.ts",
    find: "        this.fail(error);\n      }\n      const tookMs",
    replace: "      }\n      const tookMs",
    why: "what the failed sync dropped is acknowledged and gone after the next power loss",
  },
  {
    name: "a torn tail taken for good",
    file: "core/storage/recovery.ts",
    find: "begin, read.synced",
    replace: "read.end, read.end",
    why: "the next start finds broken records below what it takes for synced",
  },
  {
    name: "checksums of the log not looked at",
    file: "core/storage/log/record.ts",
    find: "crc32Within(bytes, at + RECORD_HEAD_BYTES, end) === view.getUint32(at + 4, true);",
    replace: "true;",
    why: "sectors that the power loss took are read as what was written",
  },
  {
    name: "a torn tail not cut",
    file: "core/storage/recovery.ts",
    find: "      if (position >= cutAt) break;\n",
    replace: "",
    why: "records behind a gap are taken for good",
  },
  {
    name: "a start that takes the page cache for the disk",
    file: "core/storage/recovery.ts",
    find: "begin, read.synced",
    replace: "begin, begin",
    why: "what was read back, and never synced, is gone after the next power loss and taken for damage",
  },
  {
    name: "a checkpoint without synced files",
    file: "core/storage/checkpoint.ts",
    find: "() => file.sync()",
    replace: "() => Promise.resolve(file.flush())",
    why: "the log is released while the files are not on the disk",
  },
  {
    name: "a folder that is not synced after a rename",
    file: "core/platform/replace_file.ts",
    find: "  await disk.syncFolder(folder);\n",
    replace: "",
    why: "the log is released for a manifest that the power loss takes back",
  },
  {
    name: "a checkpoint or a snapshot without the results of clients",
    file: "core/storage/entries/sessions.ts",
    find: "clients: [...sessions.saved()] }",
    replace: "clients: [] }",
    why: "a retry after a restart, or at a new owner, is executed again",
  },
  {
    name: "no dedupe",
    file: "core/replication/slot_owner.ts",
    find: 'if (request.clientId !== "" && this.#retries.answer(',
    replace: 'if (request.clientId === "never" && this.#retries.answer(',
    why: "a retried write takes effect twice",
  },
  {
    name: "a forgotten client's retry is executed",
    file: "core/replication/retries.ts",
    find: "if (clientId > sessions.forgotten || this.pending.clientIds().has(clientId)) return false;",
    replace: "return false;",
    why: "a retried write takes effect twice when its client was forgotten in between",
  },
  {
    name: "conditions decided on the committed state",
    file: "core/replication/slot_owner.ts",
    find: "const before = this.#lastOf(request.key, request.hash);",
    replace: "const before = undefined as ReturnType<PendingRecords['last']>;",
    why: "two conditional writes under way at once both succeed",
  },
  {
    name: "an answer on a state that is not durable",
    file: "core/replication/slot_owner.ts",
    find: "if (before === undefined) done();",
    replace: "if (before !== null) done();",
    why: "a failed condition tells of a write that the power loss undoes",
  },
  {
    name: "a restarted owner serves before it is listed",
    file: "core/replication/ownership.ts",
    find: "return sameRef(this.#ring?.slots[slot]?.owner, this.parts.self);",
    replace: "return this.#ring?.slots[slot]?.owner?.id === this.parts.self.id;",
    why: "it answers in an epoch that is not its own",
  },
  {
    name: "a restarted owner in its old epoch",
    file: "core/master/members.ts",
    find: "epoch: entry.epoch + (ownerChanged ? 1 : 0)",
    replace: "epoch: entry.epoch",
    why: "two process starts append in one epoch",
  },
  {
    name: "a lock taken out of turn",
    file: "core/coordination/lock.ts",
    find: 'if (place === 0 && this.#state === "waiting") {',
    replace: 'if (this.#state === "waiting") {',
    why: "two masters write the ring",
  },
  {
    name: "every sending under a new sequence",
    file: "core/client/operation.ts",
    find: "const { kind, key, value, condition, sequence, ttlMs } = this;",
    replace:
      "if (retry) this.sequence = this.ids!.take();\n    const { kind, key, value, condition, sequence, ttlMs } = this;",
    why: "a retried write takes effect twice",
  },
  {
    name: "a time limit reported as nothing done",
    file: "core/client/operation.ts",
    find: "if (!this.outcomeUnknown) return cause;",
    replace: "return cause;",
    why: "a write that was said to have failed is seen",
  },
  {
    name: "an acknowledgement before the followers'",
    file: "core/replication/slot_owner.ts",
    find: "return Math.min(this.#log.durableLsn, this.inSync.ackedLsn());",
    replace: "return this.#log.durableLsn;",
    why: "an acknowledged write is lost with its owner",
  },
  {
    name: "an answer without promises",
    file: "core/replication/slot_owner.ts",
    find: "return nowMs < leaseUntilMs && wallMs < leaseUntilWallMs && Math.abs(apartMs) <= CLOCKS_APART_MS;",
    replace: "return leaseUntilMs > 0;",
    why: "a paused owner answers after another has taken its place",
  },
  {
    name: "promises forgotten by a restart",
    file: "core/replication/ownership.ts",
    find: "this.#notBeforeMs.fill(this.#startMs + ring.promiseMs);",
    replace: "this.#notBeforeMs.fill(0);",
    why: "a restarted follower serves while its former owner still counts on it",
  },
  {
    name: "serving in spite of promises",
    file: "core/replication/slot_owner.ts",
    find: "if (clock.monotonicMs() < promises.notBeforeMs(this.slot)) return false;",
    replace: "",
    why: "a new owner answers while the one before still may",
  },
  {
    name: "serving before the log is on all members",
    file: "core/replication/slot_owner.ts",
    find: "if (this.#inSyncLsn() < this.#startLsn || !this.#leaseHolds()) return false;",
    replace: "if (!this.#leaseHolds()) return false;",
    why: "what it shows is gone when it dies",
  },
  {
    name: "a member counts only once the ring lists it",
    file: "core/replication/progress.ts",
    find: "return this.inRing || this.proposedSeq !== undefined;",
    replace: "return this.inRing;",
    why: "what is acknowledged between the proposal and the ring is not on the new member",
  },
  {
    name: "a late proposal accepted",
    file: "core/master/proposals.ts",
    find: "if (entry.epoch !== epoch || entry.isrSeq !== isrSeq) return",
    replace: "if (entry.epoch !== epoch) return",
    why: "a member enters that the owner does not count any more",
  },
  {
    name: "a follower enters with what its owner knows to be committed",
    file: "core/replication/slot_owner.ts",
    find: "return this.#startLsn === 0 ? Infinity : Math.max(this.committedLsn, this.#startLsn);",
    replace: "return this.committedLsn;",
    why: "a commit mark is older than what was acknowledged",
  },
  {
    name: "no check of epochs at the follower",
    file: "core/replication/ownership.ts",
    find: "if (epoch < before) return false;",
    replace: "",
    why: "a deposed owner goes on",
  },
  {
    name: "silence instead of a refusal",
    file: "core/replication/replica.ts",
    find: 'return stream.refuse(slot, "the slot has not begun");',
    replace: "return;",
    why: "an acknowledgement of the batch says that a record is there which is not",
  },
  {
    name: "a log cut to the commit mark",
    file: "core/replication/progress.ts",
    find: "    if (lsn >= runStart && ours.epochAt(lsn) === epoch) return lsn;\n",
    replace: "",
    why: "a follower acknowledged what it is made to forget",
  },
  {
    name: "a promotion from outside of the in-sync set",
    file: "core/master/promote.ts",
    find: "const survivors = isr.filter((ref) =>",
    replace: "const survivors = [...isr, ...view.ring.standbys.map(({ ref }) => ref)].filter((ref) =>",
    why: "the new owner lacks what was acknowledged",
  },
  {
    name: "a client forgotten right before its own write",
    file: "core/replication/retries.ts",
    find: ".add(besides)",
    replace: "",
    why: "it comes back without its other results, and a retry is executed again",
  },
  {
    name: "a successor that serves at once",
    file: "core/replication/ownership.ts",
    find: "return this.#entitled[slot] === epoch - 1 && epoch > 1;",
    replace: "return epoch > 1;",
    why: "a follower that never was the owner lets go of what another still holds",
  },
  {
    name: "one promise for all slots of a node",
    file: "core/replication/ownership.ts",
    find: "    this.#notBeforeMs[slot] = 0;",
    replace: "    this.#notBeforeMs.fill(0);",
    why: "who was given one slot takes itself for free to serve others, whose owners count on it",
  },
  {
    name: "a lease from when the answer came",
    file: "core/replication/link.ts",
    find: "owner.promised(progress, heartbeat.sentMs, heartbeat.sentWallMs);",
    replace: "owner.promised(progress, this.parts.clock.monotonicMs(), this.parts.clock.wallMs());",
    why:
      "the answer may have been long on its way, or the owner paused: the promise has run out before the lease",
  },
  {
    name: "a lease from messages of any kind",
    file: "core/replication/link.ts",
    find: "        progress.acked(lsn, nowMs);",
    replace: "        progress.acked(lsn, nowMs);\n" +
      "        progress.owner.promised(progress, nowMs, this.parts.clock.wallMs());",
    why: "an acknowledgement is no promise, and may be late",
  },
  {
    name: "a pending retry answered at once",
    file: "core/replication/retries.ts",
    find: "this.pending.join(record, waiter);",
    replace: "waiter.done(record.outcome, record.version, 0);",
    why: "the first sending is not committed, and may never be",
  },
  {
    name: "an expired result executed",
    file: "core/replication/retries.ts",
    find: "if (sequence >= client.lowestUnfinished) return false;",
    replace: "return false;",
    why: "a late sending of a write that was answered long ago takes effect once more",
  },
  {
    name: "a member dropped in thought",
    file: "core/replication/progress.ts",
    find: "return this.inRing || this.proposedSeq",
    replace: "return (this.inRing && this.downSinceMs === undefined) || this.proposedSeq",
    why: "the ring still lists who does not get what is acknowledged",
  },
  {
    name: "the ring written without comparing its version",
    file: "core/master/ring_writer.ts",
    find: "ringToJson(ring), version: read.nodeVersion },",
    replace: "ringToJson(ring), version: undefined as unknown as number },",
    why: "a decision on an old ring undoes what was written since",
  },
  {
    name: "a hand-over before the successor is in sync",
    file: "core/replication/replicator.ts",
    find: "members.find((member) =>\n    sameRef(member.ref, owner)",
    replace: 'followers.find((member) =>\n    member.phase === "streaming" && sameRef(member.ref, owner)',
    also: [{
      file: "core/replication/replicator.ts",
      find: "!follower.inRing && follower.isReady(neededLsn, nowMs) &&",
      replace: "!follower.inRing && follower.isReady(neededLsn, nowMs) && !sameRef(follower.ref, owner) &&",
    }, {
      file: "core/replication/replicator.ts",
      find: "return owner.idle && successor.ackedLsn === owner.lastLsn;",
      replace: 'return owner.idle && successor.phase === "streaming";',
    }, {
      file: "core/master/proposals.ts",
      find: "      if (!sameRef(former, node) || heir === undefined)",
      replace: "      if (heir !== undefined && !sameRef(former, node)) {\n" +
        "        return { owner: node, epoch: epoch + 1, isr: [...entry.isr, node], isrSeq: isrSeq + 1 };\n" +
        "      }\n" +
        "      if (heir === undefined)",
    }],
    why: "the new owner lacks what was acknowledged",
  },
  {
    name: "a hand-over in the same epoch",
    file: "core/master/proposals.ts",
    find: "owner: heir.ref, epoch: epoch + 1 }",
    replace: "owner: heir.ref, epoch }",
    why: "two owners of one slot, of which nobody can say which is the later one",
  },
  {
    name: "a former owner that goes on serving",
    file: "core/replication/ownership.ts",
    find: "if (epoch > before) this.#end(slot, `there is an owner of epoch ${epoch}`);",
    replace: "",
    why: "it said that it answers no more, and the new owner serves because of that",
  },
  {
    name: "an owner by force begins without its epoch",
    file: "core/replication/ownership.ts",
    find: "if (!this.heard(slot, epoch)) {",
    replace: "if (committedEpoch >= lineage && !this.heard(slot, epoch)) {",
    why: "it would still listen to owners of earlier epochs, while its log is of a later one",
    profile: "operators",
  },
  {
    name: "an owner by force forgets that versions were raised",
    file: "core/master/operator.ts",
    find: "lineageAfter(entry.epoch, ring.versionsAbove)",
    replace: "entry.epoch + 1",
    why: "it gives versions again that clients may know",
    profile: "operators",
  },
  {
    name: "a start takes skipped LSNs for lost records",
    file: "core/storage/recovery.ts",
    find: "!follows(record, track.lastLsn)",
    replace: "record.lsn !== track.lastLsn + 1",
    why: "a good copy counts as damaged after a restore",
  },
  {
    name: "copies on standbys alone",
    file: "core/ring/placement.ts",
    find: "...neighbours.filter(({ id }) => id !== owner?.id)]",
    replace: '...neighbours.filter(({ id }) => id === "")]',
    why: "a cluster with few standbys has fewer copies than it should",
  },
  {
    name: "a silent node waited for without end",
    file: "core/master/members.ts",
    find: "return silentMs >= view.healAfterMs || silentMs >= LAST_COPY_MS && leavesOneCopy(view, id);",
    replace: "return silentMs === Infinity && leavesOneCopy(view, id);",
    why: "nobody makes the copies anew that a node had which never comes back",
  },
  {
    name: "a standby that keeps the label of a data node",
    file: "core/master/members.ts",
    find: "const standIns = nodes.filter(({ standIn }) => standIn);",
    replace: 'const standIns = nodes.filter(({ standIn, address }) => standIn && address === "");',
    why: "after a few restarts there is no standby any more",
  },
  {
    name: "the incomplete copy leads",
    file: "core/replication/slot_owner.ts",
    find: "return this.#startLsn === 0 && !this.#parts.promises.isConfirmed(this.slot);",
    replace: "return this.#startLsn < 0;",
    why: "what its disk has lost is cut off from the complete copies too",
  },
  {
    name: "a clone is believed",
    file: "core/master/members.ts",
    find: "const [rival] = rivalsOf(view, [each]);",
    replace: "const [rival] = rivalsOf(view, []);",
    why: "a copy of a node's folder takes the place of the node, which lives",
  },
  {
    name: "a node given up at once",
    file: "core/master/members.ts",
    find: "return silentMs >= view.healAfterMs || silentMs >= LAST_COPY_MS",
    replace: "return silentMs > 0 || silentMs >= LAST_COPY_MS",
    why: "each restart has all copies of the node made anew",
  },
  {
    name: "a busy node taken for a dead one",
    file: "core/master/node_watch.ts",
    find: "return nowMs - this.failingSinceMs >= allowedMs ?",
    replace: "void allowedMs;\n    return nowMs - this.failingSinceMs >= SILENCE_MS ?",
    why: "an owner is replaced that only waits for its turn",
    profile: "busy",
  },
  {
    name: "a copy with more cut to the log of a lone owner",
    file: "core/ring/ring.ts",
    find: "return alone.some((start) =>",
    replace: "return alone.length > 99 && alone.some((start) =>",
    why: "what the owner lacks is not kept for people either",
    profile: "late",
  },
  {
    name: "reads without a confirmation",
    file: "core/replication/slot_owner.ts",
    find: "return this.#parts.confirm !== undefined && this.inSync.leaseUntilMs < Infinity;",
    replace: "return false;",
    why: "an owner whose clocks have missed a pause answers after another has taken its place",
  },
  {
    name: "an owner by force that decides without the writes under way",
    file: "core/replication/slot_owner.ts",
    find: "const before = this.#lastOf(request.key, request.hash);",
    replace: "const before = this.lineage > 0 ? undefined : this.#lastOf(request.key, request.hash);",
    why: "the conditions of two writes hold, though the first one makes the second one's false",
    profile: "operators",
  },
  {
    name: "no value by a look at the clock alone",
    file: "core/node/operations.ts",
    find: "      this.expire(key, hash, { done: again, failed: (error) => reader.failed(error) });",
    replace: "      again satisfies () => void;\n      reader.notFound();",
    why: "a key whose time was over is seen again",
  },
  {
    name: "deadlines by the new owner's own clock",
    file: "core/replication/replica.ts",
    find: "ownership.clocks.heard(slot, clocksMs[i]!, nowMs);",
    replace: "",
    why: "a value goes before its time when its owner changes",
    profile: "clocks",
  },
  {
    name: "the old deadline after a new one",
    file: "core/replication/slot_owner.ts",
    find: "const dueMs = last === undefined ? this.#engine.dueMsOf(this.slot, key, hash) : last.dueMs;",
    replace: "const dueMs = this.#engine.dueMsOf(this.slot, key, hash);",
    why: "a value that was just renewed is deleted",
  },
  {
    name: "a value's end forgets the client that writes",
    file: "core/replication/slot_owner.ts",
    find: 'if (request.clientId !== "") this.#retries',
    replace: "this.#retries",
    why: "the client comes back without its other results",
  },
  {
    name: "another sum for a retry",
    file: "core/replication/retries.ts",
    find: "bytesFromBinary(String(sum))",
    replace: "bytesFromBinary(String(sum + 1))",
    why: "two adds are told the same sum",
  },
  {
    name: "sums of the committed value",
    file: "core/replication/slot_owner.ts",
    find: "    const present = before === undefined\n",
    replace: "    const present = before === undefined || outcome === Outcome.Added\n",
    why: "of two adds under way at once, one is lost",
  },
  {
    name: "a gap in the log that nobody is told of",
    file: "core/node/watches.ts",
    find: "      isKnown = record !== undefined;\n",
    replace: "      if (record === undefined) watch.lsn = committedLsn;\n",
    why: "a watch leaves out changes",
  },
  {
    name: "late news of a watch",
    file: "core/client/watch.ts",
    find: "if (watched?.place.asking === place.asking)",
    replace: "if (watched !== undefined)",
    why: "a watch tells the same changes twice",
    profile: "programs",
  },
  {
    name: "the next page behind the last slot's keys",
    file: "core/node/lists.ts",
    find: "(next === undefined || last < next)",
    replace: "(next === undefined || last > next)",
    why: "a list leaves out keys",
    profile: "programs",
  },
  {
    name: "a list without a look at the promises",
    file: "core/node/lists.ts",
    find: "this.#ownerOf(slot).checkAnswer()",
    replace: "this.#ownerOf(slot)",
    why: "a deposed owner lists what has been written over",
  },
];
