/**
 * Mutants: bugs that a programmer could plausibly write. `deno task sim:mutants` applies each one to a copy of the
 * source, and the simulation must report a violation.
 *
 * The simulation does not detect the following bugs, so it proves nothing about them. Unit tests cover most of them.
 * - A client does not mark a retry as one.
 * - A ring write whose reply was lost counts as successful.
 * - A write is retried under a new client ID.
 * - A snapshot of corrupt data ends the owner's process. Simulated files are so short that a process seldom reads what
 *   was on the disk before it started.
 * - A write that a full disk refused stays in the log.
 * - An orphaned replica is deleted although it has unacknowledged records of its own.
 * - Compaction does not fsync its output.
 * - A slow watch receives further keys before earlier changes.
 * - A list omits the slots that have no owner in a stale ring.
 */

/** A source edit. `find` must occur exactly once in the file. */
export interface Edit {
  /** Relative to the project root. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

export interface Mutant extends Edit {
  readonly name: string;
  /** Further edits, where redundant checks would otherwise mask the bug. */
  readonly also?: readonly Edit[];
  /** The effect by which the simulation can detect it. */
  readonly why: string;
  /** The profile that exposes it best; see `Plan`. */
  readonly profile?: string;
}

export const MUTANTS: readonly Mutant[] = [
  {
    name: "an in-sync replica is discarded",
    file: "core/replication/progress.ts",
    find: "const { counts, owner } = this;",
    replace: "const { owner } = this;\n    const counts = false as boolean;",
    also: [{
      // An in-sync follower normally catches up from the owner's memory; force a snapshot instead.
      file: "core/replication/progress.ts",
      find: "(fork === owner.lastLsn || owner.recordAt(fork + 1) !== undefined)",
      replace: "fork === owner.lastLsn",
    }, {
      file: "core/replication/replica.ts",
      find: 'if (isr.some((ref) => sameRef(ref, self))) return "the ring lists its replica as in sync";',
      replace: "void isr;",
    }],
    why: "an in-sync follower drops records that it has acknowledged",
  },
  {
    name: "a snapshot without the log that follows it",
    file: "core/replication/progress.ts",
    find: "this.nextLsn = lsn + 1;",
    replace: "this.nextLsn = Math.max(lsn + 1, this.owner.lastLsn);",
    why: "the follower has a gap",
  },
  {
    name: "a snapshot without deduplication results",
    file: "core/storage/snapshot.ts",
    find: "sessionsToBytes(slot.sessions)",
    replace: "new Uint8Array(0)",
    why: "a retry at the new owner is executed again",
  },
  {
    name: "a snapshot omits an entry",
    file: "core/storage/snapshot.ts",
    find: "if (!places.isOf(row, slot.slot)) continue;",
    replace: "if (!places.isOf(row, slot.slot) || places.version(row) % 5 === 0) continue;",
    why: "the replica lacks a key",
  },
  {
    name: "a snapshot keeps the old deduplication results",
    file: "core/storage/snapshot.ts",
    find: "    slot.sessions.replace(sessionsFromBytes(Buffer.concat(results)));\n",
    replace: "",
    why: "the replicas differ, and a retry at a new owner is executed again",
  },
  {
    name: "an orphaned replica is deleted without asking the owner",
    file: "core/replication/leftovers.ts",
    find: "const { slots } = await transport.call(address, cluster.mayDelete, request, RPC_TIMEOUT_MS);",
    replace: "const slots = request.copies.map(({ position }) => position!.slot);",
    why: "it may hold the only copy of a record, or be in sync in a newer ring",
  },
  {
    name: "a replica is deleted as an orphan while in sync",
    file: "core/replication/leftovers.ts",
    find: "if (inSync.followers.some(({ ref }) => ref.id === id)) return",
    replace: "if (inSync.followers.length > 99) return",
    also: [{
      file: "core/ring/placement.ts",
      find: "followersOf(ring, slot, placement).some((ref) => ref.id === id);",
      replace: 'followersOf(ring, slot, placement).some((ref) => ref.id === "");',
    }],
    why: "an in-sync follower loses all that it acknowledged",
  },
  {
    name: "value checksums are not verified",
    file: "core/storage/entries/data_record.ts",
    find: "  return crc32Within(bytes, from + 8, to);",
    replace: "  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(from + 4, true);",
    why: "corrupt bytes are served as data",
    profile: "disks",
  },
  {
    name: "an unreadable sector ends the node",
    file: "core/storage/entries/data_file.ts",
    find: '    if (!(error instanceof DiskError && error.fault === "io")) throw error;\n    return false;',
    replace: "    throw error;",
    why: "its directory never opens again",
  },
  {
    name: "no fsync before the reply",
    file: "core/storage/log/group_commit.ts",
    find: "if (this.#syncsNow(group)) this.writer.syncNow();\n        else await this.writer.sync();",
    replace: "await Promise.resolve();",
    why: "a power loss takes an acknowledged write",
  },
  {
    name: "a failed fsync is ignored",
    file: "core/storage/log/group_commit.ts",
    find: "        this.fail(error);\n      }\n      const tookMs",
    replace: "      }\n      const tookMs",
    why: "the dropped pages are acknowledged, and gone after the next power loss",
  },
  {
    name: "a torn tail counts as synced",
    file: "core/storage/recovery.ts",
    find: "begin, read.synced",
    replace: "read.end, read.end",
    why: "the next start finds broken records in the part that it believes synced",
  },
  {
    name: "log checksums are not verified",
    file: "core/storage/log/record.ts",
    find: "crc32Within(bytes, at + RECORD_HEAD_BYTES, end) === view.getUint32(at + 4, true);",
    replace: "true;",
    why: "sectors lost in a power loss are read as records",
  },
  {
    name: "a torn tail is not truncated",
    file: "core/storage/recovery.ts",
    find: "      if (position >= cutAt) break;\n",
    replace: "",
    why: "records after a gap are accepted",
  },
  {
    name: "recovery trusts the page cache",
    file: "core/storage/recovery.ts",
    find: "begin, read.synced",
    replace: "begin, begin",
    why: "records that were read back but never synced vanish in a power loss, which looks like corruption",
  },
  {
    name: "a checkpoint does not fsync the data files",
    file: "core/storage/checkpoint.ts",
    find: "() => file.sync()",
    replace: "() => Promise.resolve(file.flush())",
    why: "the log is released before the files are durable",
  },
  {
    name: "no directory fsync after a rename",
    file: "core/platform/replace_file.ts",
    find: "  await disk.syncFolder(folder);\n",
    replace: "",
    why: "the log is released for a manifest that a power loss reverts",
  },
  {
    name: "checkpoints and snapshots omit deduplication results",
    file: "core/storage/entries/sessions.ts",
    find: "clients: [...sessions.saved()] }",
    replace: "clients: [] }",
    why: "a retry after a restart, or at a new owner, is executed again",
  },
  {
    name: "no deduplication",
    file: "core/replication/appender.ts",
    find: 'if (request.clientId !== "" && this.#retries.answer(',
    replace: 'if (request.clientId === "never" && this.#retries.answer(',
    why: "a retried write takes effect twice",
  },
  {
    name: "an evicted client's retry is executed",
    file: "core/replication/retries.ts",
    find: "if (clientId > sessions.forgotten || this.pending.clientIds().has(clientId)) return false;",
    replace: "return false;",
    why: "a retried write takes effect twice if its client was evicted in between",
  },
  {
    name: "conditions are evaluated on the committed state",
    file: "core/replication/appender.ts",
    find: "const before = this.#lastOf(request.key, request.hash);",
    replace: "const before = (this.#view.of(request.key, request.hash, undefined), undefined);",
    why: "two concurrent conditional writes both succeed",
  },
  {
    name: "a reply depends on state that is not durable",
    file: "core/replication/appender.ts",
    find: "if (before === undefined) done();",
    replace: "if (before !== null) done();",
    why: "a failed condition reveals a write that a power loss undoes",
  },
  {
    name: "a restarted owner serves before the ring lists it",
    file: "core/replication/ownership.ts",
    find: "return sameRef(this.#ring?.slots[slot]?.owner, this.parts.self);",
    replace: "return this.#ring?.slots[slot]?.owner?.id === this.parts.self.id;",
    why: "it replies in an epoch that is not its own",
  },
  {
    name: "a restarted owner keeps its epoch",
    file: "core/master/members.ts",
    find: "epoch: entry.epoch + (ownerChanged ? 1 : 0)",
    replace: "epoch: entry.epoch",
    why: "two incarnations append in one epoch",
  },
  {
    name: "the master lock is taken out of turn",
    file: "core/coordination/lock.ts",
    find: 'if (place === 0 && this.#state === "waiting") {',
    replace: 'if (this.#state === "waiting") {',
    why: "two masters write the ring",
  },
  {
    name: "every attempt has a new sequence number",
    file: "core/client/operation.ts",
    find: "const { kind, key, value, condition, sequence, ttlMs } = this;",
    replace:
      "if (retry) this.sequence = this.ids!.take();\n    const { kind, key, value, condition, sequence, ttlMs } = this;",
    why: "a retried write takes effect twice",
  },
  {
    name: "a timeout is reported as not done",
    file: "core/client/operation.ts",
    find: "if (!this.outcomeUnknown) return cause;",
    replace: "return cause;",
    why: "a write that was reported as failed becomes visible",
  },
  {
    name: "a write is acknowledged before the followers have it",
    file: "core/replication/slot_owner.ts",
    find: "return Math.min(this.#log.durableLsn, this.inSync.ackedLsn());",
    replace: "return this.#log.durableLsn;",
    why: "an acknowledged write is lost with its owner",
  },
  {
    name: "a reply without a lease",
    file: "core/replication/slot_owner.ts",
    find: "return nowMs < leaseUntilMs && wallMs < leaseUntilWallMs && Math.abs(apartMs) <= CLOCKS_APART_MS;",
    replace: "return leaseUntilMs > 0;",
    why: "a paused owner replies after it was replaced",
  },
  {
    name: "a restart forgets granted leases",
    file: "core/replication/ownership.ts",
    find: "this.#notBeforeMs.fill(this.#startMs + ring.promiseMs);",
    replace: "this.#notBeforeMs.fill(0);",
    why: "a restarted follower serves while the former owner's lease lasts",
  },
  {
    name: "a new owner ignores granted leases",
    file: "core/replication/slot_owner.ts",
    find: "if (clock.monotonicMs() < leases.notBeforeMs(this.slot)) return false;",
    replace: "",
    why: "it replies while the former owner still may",
  },
  {
    name: "an owner serves before all in-sync replicas have its log",
    file: "core/replication/slot_owner.ts",
    find: "if (this.#inSyncLsn() < this.#startLsn || !this.#leaseHolds()) return false;",
    replace: "if (!this.#leaseHolds()) return false;",
    why: "what it returns is lost when it dies",
  },
  {
    name: "a proposed follower counts only once the ring lists it",
    file: "core/replication/progress.ts",
    find: "return this.inRing || this.proposedSeq !== undefined;",
    replace: "return this.inRing;",
    why: "it lacks the writes acknowledged between proposal and ring",
  },
  {
    name: "a stale proposal is accepted",
    file: "core/master/proposals.ts",
    find: "if (entry.epoch !== epoch || entry.isrSeq !== isrSeq) return",
    replace: "if (entry.epoch !== epoch) return",
    why: "a follower enters the in-sync set after the owner stopped waiting for it",
  },
  {
    name: "a follower enters the in-sync set at the known commit LSN",
    file: "core/replication/slot_owner.ts",
    find: "return this.#startLsn === 0 ? Infinity : Math.max(this.committedLsn, this.#startLsn);",
    replace: "return this.committedLsn;",
    why: "the commit LSN may lag behind acknowledged writes",
  },
  {
    name: "followers do not check epochs",
    file: "core/replication/ownership.ts",
    find: "if (epoch < before) return false;",
    replace: "",
    why: "a deposed owner continues",
  },
  {
    name: "a follower drops a record without refusing it",
    file: "core/replication/replica.ts",
    find: 'return stream.refuse(slot, "the slot has not begun");',
    replace: "return;",
    why: "the batch's acknowledgement covers a record that is missing",
  },
  {
    name: "a log is truncated to the commit LSN",
    file: "core/replication/progress.ts",
    find: "    if (lsn >= runStart && ours.epochAt(lsn) === epoch) return lsn;\n",
    replace: "",
    why: "a follower forgets records that it acknowledged",
  },
  {
    name: "a promotion from outside the in-sync set",
    file: "core/master/promote.ts",
    find: "const survivors = isr.filter((ref) =>",
    replace: "const survivors = [...isr, ...view.ring.standbys.map(({ ref }) => ref)].filter((ref) =>",
    why: "the new owner lacks acknowledged writes",
  },
  {
    name: "a client is evicted right before its own write",
    file: "core/replication/retries.ts",
    find: ".add(besides)",
    replace: "",
    why: "it returns without its other results, and a retry is executed again",
  },
  {
    name: "a successor serves at once",
    file: "core/replication/ownership.ts",
    find: "return this.#entitled[slot] === epoch - 1 && epoch > 1;",
    replace: "return epoch > 1;",
    why: "a follower that never was the owner disregards a lease that another node holds",
  },
  {
    name: "one lease for all slots of a node",
    file: "core/replication/ownership.ts",
    find: "    this.#notBeforeMs[slot] = 0;",
    replace: "    this.#notBeforeMs.fill(0);",
    why: "a node that is handed one slot disregards its leases for the others",
  },
  {
    name: "a lease counts from the heartbeat's reply",
    file: "core/replication/link.ts",
    find: "owner.leaseRenewed(progress, heartbeat.sentMs, heartbeat.sentWallMs);",
    replace: "owner.leaseRenewed(progress, this.parts.clock.monotonicMs(), this.parts.clock.wallMs());",
    why: "after a delayed reply or a pause, the owner's lease outlasts the follower's",
  },
  {
    name: "any message renews a lease",
    file: "core/replication/link.ts",
    find: "        progress.acked(lsn, nowMs);",
    replace: "        progress.acked(lsn, nowMs);\n" +
      "        progress.owner.leaseRenewed(progress, nowMs, this.parts.clock.wallMs());",
    why: "an acknowledgement grants no lease, and may be late",
  },
  {
    name: "a retry of a pending write is acknowledged at once",
    file: "core/replication/retries.ts",
    find: "this.pending.join(record, waiter);",
    replace: "waiter.done(record.outcome, record.version, 0);",
    why: "the first attempt is not committed, and may never be",
  },
  {
    name: "a retry whose result was released is executed",
    file: "core/replication/retries.ts",
    find: "if (sequence >= client.lowestUnfinished) return false;",
    replace: "return false;",
    why: "a late attempt of a long-acknowledged write takes effect again",
  },
  {
    name: "an owner stops waiting for a follower that the ring lists",
    file: "core/replication/progress.ts",
    find: "return this.inRing || this.proposedSeq",
    replace: "return (this.inRing && this.downSinceMs === undefined) || this.proposedSeq",
    why: "an in-sync follower lacks acknowledged writes",
  },
  {
    name: "the ring is written without a version check",
    file: "core/master/ring_writer.ts",
    find: "ringToJson(ring), version: read.nodeVersion },",
    replace: "ringToJson(ring), version: undefined as unknown as number },",
    why: "a decision based on a stale ring undoes later changes",
  },
  {
    name: "a handover before the successor is in sync",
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
      find: "      if (!sameRef(former, node) || successor === undefined)",
      replace: "      if (successor !== undefined && !sameRef(former, node)) {\n" +
        "        return { owner: node, epoch: epoch + 1, isr: [...entry.isr, node], isrSeq: isrSeq + 1 };\n" +
        "      }\n" +
        "      if (successor === undefined)",
    }],
    why: "the new owner lacks acknowledged writes",
  },
  {
    name: "a handover in the same epoch",
    file: "core/master/proposals.ts",
    find: "owner: successor.ref, epoch: epoch + 1 }",
    replace: "owner: successor.ref, epoch }",
    why: "a slot has two owners, and neither is known to be the later one",
  },
  {
    name: "a former owner continues to serve",
    file: "core/replication/ownership.ts",
    find: "if (epoch > before) this.#end(slot, `there is an owner of epoch ${epoch}`);",
    replace: "",
    why: "the new owner serves at once because the former one said that it had stopped",
  },
  {
    name: "a forced owner starts without its epoch",
    file: "core/replication/ownership.ts",
    find: "if (!this.heard(slot, epoch)) {",
    replace: "if (committedEpoch >= lineage && !this.heard(slot, epoch)) {",
    why: "it still accepts owners of earlier epochs, although its log is of a later one",
    profile: "operators",
  },
  {
    name: "a forced owner forgets that versions were raised",
    file: "core/master/operator.ts",
    find: "lineageAfter(entry.epoch, ring.versionsAbove)",
    replace: "entry.epoch + 1",
    why: "it reuses versions that clients may have seen",
    profile: "operators",
  },
  {
    name: "recovery takes skipped LSNs for lost records",
    file: "core/storage/recovery.ts",
    find: "!follows(record, track.lastLsn)",
    replace: "record.lsn !== track.lastLsn + 1",
    why: "a good replica counts as corrupt after a restore",
  },
  {
    name: "replicas are placed on standbys only",
    file: "core/ring/placement.ts",
    find: "...neighbours.filter(({ id }) => id !== owner?.id)]",
    replace: '...neighbours.filter(({ id }) => id === "")]',
    why: "a cluster with few standbys has too few replicas",
  },
  {
    name: "a silent node is never given up",
    file: "core/master/members.ts",
    find: "return silentMs >= view.healAfterMs || silentMs >= LAST_REPLICA_MS && leavesOneReplica(view, id);",
    replace: "return silentMs === Infinity && leavesOneReplica(view, id);",
    why: "the replicas of a node that never returns are not rebuilt",
  },
  {
    name: "a standby keeps the label of a data node",
    file: "core/master/members.ts",
    find: "const standIns = nodes.filter(({ standIn }) => standIn);",
    replace: 'const standIns = nodes.filter(({ standIn, address }) => standIn && address === "");',
    why: "after a few restarts no standby is left",
  },
  {
    name: "an incomplete replica becomes the owner",
    file: "core/replication/slot_owner.ts",
    find: "return this.#startLsn === 0 && !this.#parts.leases.isConfirmed(this.slot);",
    replace: "return this.#startLsn < 0;",
    why: "the complete replicas are truncated to match it",
  },
  {
    name: "a cloned directory is trusted",
    file: "core/master/members.ts",
    find: "const [rival] = rivalsOf(view, [each]);",
    replace: "const [rival] = rivalsOf(view, []);",
    why: "the clone replaces the original node, which is alive",
  },
  {
    name: "a silent node is given up at once",
    file: "core/master/members.ts",
    find: "return silentMs >= view.healAfterMs || silentMs >= LAST_REPLICA_MS",
    replace: "return silentMs > 0 || silentMs >= LAST_REPLICA_MS",
    why: "every restart rebuilds all replicas of the node",
  },
  {
    name: "a busy node is taken for dead",
    file: "core/master/node_watch.ts",
    find: "return nowMs - this.failingSinceMs >= allowedMs ?",
    replace: "void allowedMs;\n    return nowMs - this.failingSinceMs >= SILENCE_MS ?",
    why: "an owner that only waits for the CPU is replaced",
    profile: "busy",
  },
  {
    name: "a longer log is truncated after an unclean election",
    file: "core/ring/ring.ts",
    find: "return alone.some((start) =>",
    replace: "return alone.length > 99 && alone.some((start) =>",
    why: "the records that the owner lacks are not quarantined",
    profile: "late",
  },
  {
    name: "confirmed reads skip the confirmation",
    file: "core/replication/slot_owner.ts",
    find: "return this.#parts.confirm !== undefined && this.inSync.leaseUntilMs < Infinity;",
    replace: "return false;",
    why: "an owner whose clocks missed a pause replies after it was replaced",
  },
  {
    name: "a forced owner ignores pending writes in conditions",
    file: "core/replication/appender.ts",
    find: "const before = this.#lastOf(request.key, request.hash);",
    replace:
      "const before = (this.owner as { lineage?: number }).lineage\n      ? (this.#view.of(request.key, request.hash, undefined), undefined)\n      : this.#lastOf(request.key, request.hash);",
    why: "two conditional writes succeed, although the first invalidates the second",
    profile: "operators",
  },
  {
    name: "a read reports expiry without logging it",
    file: "core/node/executor.ts",
    find: "if (owner.ttlMs(view.expiresAtMs) === 0) {",
    replace:
      "if (owner.ttlMs(view.expiresAtMs) === 0) return reader.notFound();\n      if (view.version < 0) {",
    why: "an expired key becomes visible again",
  },
  {
    name: "a new owner expires keys by its own clock",
    file: "core/replication/replica.ts",
    find: "ownership.clocks.heard(slot, clocksMs[i]!, nowMs);",
    replace: "",
    why: "a key expires early when its owner changes",
    profile: "clocks",
  },
  {
    name: "expiry ignores a pending TTL renewal",
    file: "core/replication/appender.ts",
    find: "if (!this.#hasExpired(view.expiresAtMs)) return last;",
    replace: "if (!this.#hasExpired(this.#engine.dueMsOf(this.owner.slot, key, hash))) return last;",
    why: "a key that was just renewed is deleted",
  },
  {
    name: "an expiry evicts the client that writes",
    file: "core/replication/appender.ts",
    find: "    if (view.type !== RowType.String) this.#expireRow(0, key);",
    replace:
      '    this.#retries.forgetIdle("", this.owner.epoch);\n    if (view.type !== RowType.String) this.#expireRow(0, key);',
    why: "the client returns without its other results",
  },
  {
    name: "a retried add returns another sum",
    file: "core/storage/entries/sessions.ts",
    find: "bytesFromBinary(String(sum))",
    replace: "bytesFromBinary(String(sum + 1))",
    why: "two adds return the same sum",
  },
  {
    name: "add uses the committed value",
    file: "core/replication/appended_view.ts",
    find: "if (pending === undefined) return this.engine.read(",
    replace: "if (pending === undefined || pending.outcome === 6) return this.engine.read(",
    why: "one of two concurrent adds is lost",
  },
  {
    name: "a watch is not told of a gap in the log",
    file: "core/node/watches.ts",
    find: "      isKnown = record !== undefined;\n",
    replace: "      if (record === undefined) watch.lsn = committedLsn;\n",
    why: "the watch omits changes",
  },
  {
    name: "a watch accepts events from a superseded request",
    file: "core/client/watch.ts",
    find: "if (watched?.place.asking === place.asking)",
    replace: "if (watched !== undefined)",
    why: "the watch delivers changes twice",
    profile: "programs",
  },
  {
    name: "a watch drops an error while its caller is busy",
    file: "core/client/watch.ts",
    find: "    if (this.#waiting.length === 0) this.#failure = error;\n",
    replace: "",
    why: "after lost rights the watch ends as if it were complete",
    profile: "programs",
  },
  {
    name: "a lock waiter ignores the abort",
    file: "core/client/lock.ts",
    find: "new Scope(context.closing, signal)",
    replace: "new Scope(context.closing, signal && undefined)",
    why: "the lock is taken after its caller has given up",
    profile: "programs",
  },
  {
    name: "the first waiter in line takes a lock that is held",
    file: "core/client/lock.ts",
    find: "{ ifAbsent: true, ttlMs,",
    replace: "{ ttlMs,",
    why: "a lock has two holders",
    profile: "programs",
  },
  {
    name: "the next page starts one key too late",
    file: "core/node/lists.ts",
    find: "next: bytesFromBinary(key) }",
    replace: "next: bytesFromBinary(`${key}\\0`) }",
    why: "a list omits keys",
    profile: "programs",
  },
  {
    name: "a list does not check the lease",
    file: "core/node/lists.ts",
    find: "this.#ownerOf(slot).checkAnswer()",
    replace: "this.#ownerOf(slot)",
    why: "a deposed owner lists overwritten values",
  },
];
