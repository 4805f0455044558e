import { BACKUP_MUTANTS } from './backup-mutants.ts';
import { CATCH_UP_MUTANTS } from './catch-up-mutants.ts';
import { CUT_MUTANTS } from './cut-mutants.ts';
import { DEFAULT_MUTANTS } from './default-mutants.ts';
import { DISK_MUTANTS } from './disk-mutants.ts';
import { EARLY_DOT_MUTANTS } from './early-dot-mutants.ts';
import { EXPIRY_MUTANTS } from './expiry-mutants.ts';
import { GUARD_MUTANTS } from './guard-mutants.ts';
import { ADMISSION_MUTANTS } from './admission-mutants.ts';
import { LATENCY_MUTANTS } from './latency-mutants.ts';
import { REPLACE_MUTANTS } from './replace-mutants.ts';
import { REMOVAL_MUTANTS } from './removal-mutants.ts';
import { SILENCE_MUTANTS } from './silence-mutants.ts';
import { SWEEP_MUTANTS } from './sweep-mutants.ts';
import { GROUP_MUTANTS } from './group-mutants.ts';
import { TRANSACTION_MUTANTS } from './transaction-mutants.ts';
import { TRANSFER_MUTANTS } from './transfer-mutants.ts';
import { ZONE_MUTANTS } from './zone-mutants.ts';
import { LOCK_MUTANTS } from './lock-mutants.ts';
import { REVISION_MUTANTS } from './revision-mutants.ts';
import { type Mutant, withoutAssertion } from './mutant.ts';

const CONSENSUS = 'coordinator/src/core/atomic/consensus.ts';
const PROPOSALS = 'coordinator/src/core/atomic/proposals.ts';
const REGISTERS = 'coordinator/src/core/atomic/registers.ts';
const VOTES = 'coordinator/src/core/atomic/votes.ts';
const NODE_VIEW = 'coordinator/src/core/cluster/node-view.ts';
const LISTING = 'coordinator/src/core/list/listing.ts';
const READ_REPAIR = 'coordinator/src/core/read/read-repair.ts';
const REPLICATION = 'coordinator/src/core/write/replication.ts';
const LEADS = 'coordinator/src/core/write/leads.ts';
const READ_RULES = 'coordinator/src/core/read/read-rules.ts';
const QUERIES = 'coordinator/src/core/read/queries.ts';
const READ = 'coordinator/src/core/read/read.ts';
const REPLIES = 'coordinator/src/core/read/replies.ts';
const QUORUM = 'coordinator/src/core/request/quorum.ts';
const REQUEST_EXECUTOR = 'coordinator/src/core/request/request-executor.ts';
const COPIES = 'coordinator/src/core/write/copies.ts';
const MINTED = 'coordinator/src/core/write/minted.ts';
const PAGES = 'shared/src/protocol/pages.ts';
const PLACEMENT = 'coordinator/src/core/write/placement.ts';
const WRITE = 'coordinator/src/core/write/write.ts';
const WATCH_FEED = 'coordinator/src/core/watch/feed.ts';
const WATCH_OWNER_SET = 'coordinator/src/core/watch/owner-set.ts';
const DISK_HISTORY = 'storage/src/core/cluster/disk-history.ts';
const DISK_MARKS = 'storage/src/core/cluster/disk-marks.ts';
const OLDER_DISKS = 'simulator/src/scenarios/recovery/older-disks.integration.test.ts';
const CHANGE_SERVER = 'storage/src/core/changes/change-server.ts';
const BUCKETS = 'coordinator/src/service/buckets/buckets.ts';
const LAST_WRITE = 'coordinator/src/core/request/last-write.ts';
const OPERATION = 'shared/src/atomic/operation.ts';
const CONTEXT = 'shared/src/causality/context.ts';
const EXPIRY = 'shared/src/causality/expiry.ts';
const TTL = 'shared/src/causality/ttl.ts';
const HISTORY = 'shared/src/causality/history.ts';
const KEY_STATE = 'shared/src/causality/key-state.ts';
const PRUNE = 'shared/src/causality/prune.ts';
const SUPERSEDED_IDS = 'shared/src/causality/superseded-ids.ts';
const HOST = 'shared/src/host/host.ts';
const REPLAY_WINDOW = 'shared/src/host/replay-window.ts';
const MERKLE_EXCHANGE = 'storage/src/core/anti-entropy/merkle-exchange.ts';
const TREES = 'storage/src/core/anti-entropy/trees.ts';
const COMPONENTS = 'storage/src/core/components.ts';
const HINT_EXCHANGE = 'storage/src/core/hints/hint-exchange.ts';
const HINT_LEDGER = 'storage/src/core/hints/hint-ledger.ts';
const HINT_TARGETS = 'storage/src/core/hints/hint-targets.ts';
const OWN_HINTS = 'storage/src/core/hints/own-hints.ts';
const TOPOLOGY_PAXOS = 'storage/src/core/paxos/topology-paxos.ts';
const COMPARISON = 'storage/src/core/reaping/comparison.ts';
const PRUNER = 'storage/src/core/reaping/pruner.ts';
const REAPER = 'storage/src/core/reaping/reaper.ts';
const ROUND_RECORD = 'storage/src/core/reaping/round-record.ts';
const MOVE_PROGRESS = 'storage/src/core/reconfiguration/move-progress.ts';
const RECONFIGURATION = 'storage/src/core/reconfiguration/reconfiguration.ts';
const RANGE_CLEANUP = 'storage/src/core/refill/range-cleanup.ts';
const REFILL_SERVER = 'storage/src/core/refill/refill-server.ts';
const REFILL = 'storage/src/core/refill/refill.ts';
const CLUSTER_BACKUPS = 'simulator/src/scenarios/recovery/cluster-backups.integration.test.ts';
const REPLICAS_SCENARIOS = 'simulator/src/scenarios/reconfiguration/replicas.integration.test.ts';
const RESTORED_ROWS = 'storage/src/core/refill/restored-rows.ts';
const SOURCES = 'storage/src/core/refill/sources.ts';
const THROTTLED_SCAN = 'storage/src/core/refill/throttled-scan.ts';
const ATOMIC_LEAD = 'storage/src/core/replica/atomic-lead.ts';
const ATOMIC_NODE = 'storage/src/core/replica/atomic-requests.ts';
const REPLICA_SERVER = 'storage/src/core/replica/replica-server.ts';
const REPLICA = 'storage/src/core/replica/replica.ts';
const REPLICAS = 'storage/src/core/replica/replicas.ts';
const ROUTES = 'storage/src/core/routes.ts';
const SCRUBBER = 'storage/src/core/scrub/scrubber.ts';
const REPAIRER = 'storage/src/core/scrub/repairer.ts';
const POSITIONS = 'storage/src/core/transfer/positions.ts';

export const MUTANTS: readonly Mutant[] = [
  // ---- changes of N ----
  {
    name: 'old-quorum-only',
    breaks: 'rule 38: while N rises, a write needs its quorum only under the old N',
    file: PLACEMENT,
    from: 'return isOtherDecisive ? other : current;',
    to: 'return other.quorum.w < quorum.w ? other : current;',
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'a write fails on a majority of only the old N',
    },
  },
  {
    name: 'new-quorum-only',
    breaks: 'rule 38: while N rises, a write needs its quorum only under the new N',
    file: PLACEMENT,
    from: 'return isOtherDecisive ? other : current;',
    to: 'return other.quorum.w > quorum.w ? other : current;',
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'a write fails on a majority of only the new N',
    },
  },
  {
    name: 'no-fetch-on-growing',
    breaks: 'rule 38: the owners that a higher N adds start empty',
    file: SOURCES,
    from: "return phase === 'filling' ?",
    to: "return phase === 'filling' && ring.resize === undefined ?",
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'N goes from 1 to 3, 5, 3 and 1 with all keys and deletes, and only owners keep rows',
    },
  },
  {
    name: 'no-fetch-on-shrinking',
    breaks: 'rule 38: the owners that remain under a lower N fetch nothing',
    file: SOURCES,
    from: 'return others.filter(isIntact);',
    to: 'return [];',
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'when N falls to 1, the remaining owner gets the writes that only one other owner has',
    },
  },
  {
    name: 'one-source-on-shrinking',
    breaks: 'rule 38: the owners that remain under a lower N fetch from only one other replica',
    file: SOURCES,
    from: 'return others.filter(isIntact);',
    to: 'return others.filter(isIntact).slice(0, 1);',
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'when N falls to 1, the remaining owner gets the writes that only one other owner has',
    },
  },
  {
    name: 'resize-without-all-members',
    breaks: 'rule 38: a change of N goes on without a member that is down',
    file: MOVE_PROGRESS,
    from: 'const isReady = (each: string) =>',
    to: "const isReady = (each: string) =>\n      (ring.resize !== undefined && status(each) === 'down') ||",
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'a change of N waits for a member that is down, even if no node needs its rows',
    },
  },
  {
    name: 'quorum-not-recomputed',
    breaks: 'rule 38: a write keeps the W of the N under which it began',
    file: REPLICATION,
    from: 'this.quorum = quorumFor(this.options.quorum, env.ring.topology.replicas);',
    to: '',
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'a write that began under N=1 needs two copies once N is 3',
    },
  },
  {
    name: 'majority-not-recomputed',
    breaks: 'rule 38: an atomic write keeps the majority of the N under which it began',
    file: CONSENSUS,
    from: 'this.quorum = quorumFor(this.options.quorum, env.ring.topology.replicas);',
    to: '',
    and: withoutAssertion('any two quorums of voters overlap'),
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'an atomic write that began under N=1 needs two votes once N is 3',
    },
  },
  {
    name: 'read-quorum-not-recomputed',
    breaks: 'rule 38: a read keeps the R of the N under which it began',
    file: READ_RULES,
    from: 'quorumFor(this.options.quorum, topology.replicas)',
    to: 'this.options.quorum',
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'a read that began under N=1 needs two replies once N is 3',
    },
  },
  {
    name: 'quick-read-in-resize',
    breaks: 'rule 38: while N changes, an atomic get trusts half of the joint quorum',
    file: REGISTERS,
    from: 'if (ring.resize !== undefined) return true;',
    to: 'if (ring.resize !== undefined) return false;',
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'an atomic get does not show a value that only a majority of the old N has',
    },
  },
  {
    name: 'hint-for-lost-slot-dropped',
    breaks: 'rule 38: a hint for a slot that no longer exists reaches no owner',
    file: HINT_TARGETS,
    from: 'ring.resize !== undefined || slots >= 2 ** ring.slots',
    to: 'ring.resize !== undefined',
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'a hint for a slot that a cancelled change of N removed reaches the remaining owners',
    },
  },
  {
    name: 'hint-for-one-slot-in-resize',
    breaks: 'rule 38: while N changes, a hint reaches only the node of its own slot',
    file: HINT_TARGETS,
    from: 'ring.resize !== undefined || slots >= 2 ** ring.slots',
    to: 'slots >= 2 ** ring.slots',
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'N falls only after a hint for a departing slot has reached the remaining owners',
    },
  },
  {
    name: 'resize-ignores-hints',
    breaks: 'rule 38: a change of N does not wait for hints',
    file: HINT_LEDGER,
    from: 'return this.backlogs.some(({ target }) => this.isBehind(target));',
    to: 'return false;',
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'N falls only after a hint for a departing slot has reached the remaining owners',
    },
  },
  {
    name: 'no-verify-on-shrinking',
    breaks: 'rule 38: the other copies are dropped while the remaining one is silently corrupt',
    file: SCRUBBER,
    from: 'const verifier = mustVerify ?',
    to: 'const verifier = mustVerify && false ?',
    killedBy: {
      file: REPLICAS_SCENARIOS,
      title: 'a corrupt row on the remaining owner is repaired before the last other copy is dropped',
    },
  },
  // ---- flow control ----
  {
    name: 'grants-give-no-credit',
    breaks: 'convergence: a node keeps its rows although the receiver has granted room',
    file: 'storage/src/core/anti-entropy/push-credits.ts',
    from: 'link.limit = Math.max(link.limit, limit);',
    to: '',
  },
  {
    name: 'pushes-without-credit',
    breaks: 'flow control: a node pushes rows that the receiver has not granted',
    file: 'storage/src/core/anti-entropy/push-credits.ts',
    from: 'this.link(peer).pushed += partBytes(part);',
    to: 'void part;',
    killedBy: {
      file: 'storage/src/core/anti-entropy/push-credits.test.ts',
      title: 'a node pushes one window while grants are lost, and the rest when they arrive again',
    },
  },
  {
    name: 'refill-merges-part-of-a-page',
    breaks: 'rule 13: a page counts as merged after the first of its steps',
    file: REFILL,
    from: 'if (merged === message.entries.length) this.onPageMerged',
    to: 'if (merged > 0) this.onPageMerged',
    killedBy: {
      file: 'simulator/src/scenarios/recovery/pacing.integration.test.ts',
      title: 'an idle cluster refills a node without pauses, and sends each row once',
    },
  },

  // ---- the host ----
  {
    name: 'ack-before-commit',
    breaks: 'rule 20: effects are sent before the commit is durable',
    file: HOST,
    from: 'sync = transaction?.commit(',
    to: 'this.perform(effects.splice(0), now);\n      sync = transaction?.commit(',
  },
  {
    name: 'listings-skip-runs',
    breaks: 'I1: a listing omits the keys that have not been applied to the table of names',
    file: 'storage/src/sqlite/key-index.ts',
    from: 'const runs = this.runs ?? [];',
    to: 'const runs: number[] = [];',
  },
  {
    name: 'ack-before-sync',
    breaks: 'rule 20: on a slow disk, effects are sent before the sync has ended',
    file: HOST,
    from: 'this.sendEarly(effects, now);',
    to: 'this.sendEarly(effects, now);\n    this.complete(effects.splice(0), now, observed);',
  },
  {
    name: 'read-of-unsynced-row',
    breaks: 'rule 20: a read shows a row whose commit is not synced yet',
    file: 'storage/src/core/replica/overtaking.ts',
    from: 'this.busy = new Set(unsyncedPrefixes);',
    to: 'this.busy = new Set(unsyncedPrefixes.slice(0, 0));',
  },
  {
    name: 'duplicates-handled',
    breaks: 'rule 14: a duplicated frame is handled twice',
    file: REPLAY_WINDOW,
    from: 'return (before & bit) === 0;',
    to: 'return true;',
  },
  {
    name: 'late-frames-handled',
    breaks: 'rule 15: a request is served after its deadline',
    file: REPLICA_SERVER,
    from: "if (leftMs < 0 || leftMs > TIMEOUT_MS_MAX + CLOCK_ERROR_MS) return 'expired';",
    to: '',
  },
  {
    name: 'other-life-answers',
    breaks: 'rule 15: a node serves a request that was sent to another boot',
    file: REPLICA_SERVER,
    from: "if (from.toBoot !== this.options.boot) return 'wrong_boot';",
    to: '',
  },
  // ---- key states ----
  {
    name: 'dead-writes-live-again',
    breaks: 'rule 1: a superseded write survives a merge if either side has it',
    file: KEY_STATE,
    from: 'return { died: true, doubleDots };',
    to: 'return { died: false, doubleDots };',
  },
  {
    name: 'concurrent-tombstone-dropped',
    breaks: 'rule 1: a merge drops a tombstone that is concurrent with a value',
    file: KEY_STATE,
    from: 'const supersededIds = unionOfSorted(alreadySuperseded, newlySuperseded);',
    to: 'const supersededIds = unionOfSorted(alreadySuperseded, newlySuperseded);\n  if (siblings.some((s) => !s.deleted)) siblings.splice(0, Infinity, ...siblings.filter((s) => !s.deleted));',
  },
  {
    name: 'last-writer-wins',
    breaks: 'design principle 2: one of two concurrent writes is dropped',
    file: KEY_STATE,
    from: 'const supersededIds = unionOfSorted(alreadySuperseded, newlySuperseded);',
    to: 'const supersededIds = unionOfSorted(alreadySuperseded, newlySuperseded);\n  siblings.sort((x, y) => y.writtenAtMs - x.writtenAtMs).splice(1);',
  },
  {
    name: 'concurrent-write-replaced',
    breaks: 'rule 1: the merge shortcut lets a write replace siblings that it has not seen',
    file: KEY_STATE,
    from: 'return covers(next.history, old.history);',
    to: 'return true;',
  },
  {
    name: 'merged-state-stored-as-sent',
    breaks: 'rule 1: a replica stores the bytes that it received although the merge gave another state',
    file: REPLICA,
    from: 'kept === part.state ? part.encoded : undefined',
    to: 'kept.siblings.length === 1 && part.state.siblings[0] === kept.siblings[0] ? part.encoded : undefined',
  },
  {
    name: 'closed-writes-forgotten',
    breaks: 'rule 2: a duplicate attempt brings a superseded write back',
    file: KEY_STATE,
    from: 'if (!wasSuperseded && !singleAttempt.has(sibling.writeId)) newlySuperseded.push(sibling.writeId);',
    to: '',
    and: {
      file: CONTEXT,
      from: 'supersededIds: idsSupersededBy(context, sibling.writeId),',
      to: 'supersededIds: [],',
    },
  },
  {
    name: 'one-dot-of-a-twin-kept',
    breaks: 'rule 2: a write that was led twice keeps only one of its dots',
    file: KEY_STATE,
    from: 'return isSame ? kept : { ...kept, dots, packedTtl };',
    to: 'return isSame ? kept : { ...kept, packedTtl };',
  },
  {
    name: 'gaps-are-filled',
    breaks: 'design principle 4: a history with dot 7 also claims dots 1 to 6',
    file: HISTORY,
    from: 'if (dot.counter < (ranges[i] as number)) return false;',
    to: '',
  },
  {
    name: 'history-is-a-vector',
    breaks: 'design principle 4: the union of two histories covers the gap between them',
    file: HISTORY,
    from: 'if (end > 0 && first <= (merged[end] as number) + 1) {',
    to: 'if (end > 0) {',
  },
  {
    name: 'put-context-covers-all',
    breaks: 'design principle 4: the context of a put covers writes that its client never saw',
    file: MINTED,
    from: ': contextWith(sent, write.writeId, dots, isSingleAttempt);',
    to: ': contextWith({ ...sent, history: this.state?.history ?? sent.history }, write.writeId, dots, isSingleAttempt);',
  },
  {
    name: 'lead-tells-its-history',
    breaks:
      'design principle 4: the delta sent to other replicas claims dots beyond the write and its context',
    file: MINTED,
    from: 'return delta(this.context, sibling);',
    to: 'const spread = this.dots.map((dot) => ({ ...dot, counter: dot.counter + 1 }));\n    return delta(this.context, { ...sibling, dots: [...this.dots, ...spread] });',
  },
  {
    name: 'context-forgets-its-write',
    breaks: 'design principle 4: the context of a put does not cover the put itself',
    file: MINTED,
    from: ': contextWith(sent, write.writeId, dots, isSingleAttempt);',
    to: ': sent;',
  },
  // ---- one replica ----
  {
    name: 'serial-reused',
    breaks: 'design principle 3: a row that was lost reuses its old actor',
    file: REPLICA,
    from: 'const serial = minter.serial + 1;',
    to: 'const serial = 1;',
    and: ['a lead takes no actor serial back', 'actor serials only grow'].map(withoutAssertion),
  },
  {
    name: 'actor-outlives-its-life',
    breaks: 'design principle 3: a restarted node keeps using the actor of its previous boot',
    file: REPLICA,
    from: 'isActorOf(own.actor, minter.node, minter.boot) &&\n    lastCounter(state',
    to: 'lastCounter(state',
  },
  {
    name: 'birth-without-boot',
    breaks: 'design principle 3: two boots of a node create the same actors',
    file: REPLICA,
    from: 'makeActor(minter.node, minter.boot, serial)',
    to: "makeActor(minter.node, 'AAAAAAAAAAA', serial)",
    // A lead that never recognised its own ballot would claim an atomic key until every request timed out.
    and: {
      file: REPLICA,
      from: 'isActorOf(own.actor, minter.node, minter.boot)',
      to: "isActorOf(own.actor, minter.node, 'AAAAAAAAAAA')",
    },
  },
  {
    name: 'twin-mints-again',
    breaks: 'rule 22: a lead that already has the write mints another dot for it',
    file: REPLICA,
    from: 'const held = findWrite(state, writeId);',
    to: 'const held = findWrite(emptyState, writeId);',
  },
  {
    name: 'closed-write-led-again',
    breaks: 'rule 22: a retry of a superseded write brings it back',
    file: REPLICA,
    from: 'if (isAmong(state.supersededIds, writeId) ||',
    to: 'if (isAmong(state.supersededIds, `${writeId}x`) ||',
  },
  {
    name: 'corrupt-row-is-absent',
    breaks: 'I14: a corrupt row is treated as absent',
    file: REPLICAS,
    from: "return lookup.kind === 'corrupt' ? 'corrupt' : decodeRow(lookup.value);",
    to: "return lookup.kind === 'corrupt' ? undefined : decodeRow(lookup.value);",
  },
  {
    name: 'suspect-row-vouches',
    breaks: 'I14: the replacement of a corrupt row is authoritative at once',
    file: REPLICA,
    from: "if (before !== 'corrupt' && since === undefined) return undefined;",
    to: 'if (since === undefined) return undefined;',
    and: withoutAssertion('a row that replaces a corrupt one is suspect'),
  },
  {
    name: 'reconnect-forgets-attempt',
    breaks:
      'rule 14: a write that starts over after a reconnection forgets an attempt that may have minted a dot',
    file: LEADS,
    from: '!(lost.includes(each) && hadNoEffect(each))',
    to: '!lost.includes(each)',
    killedBy: {
      file: 'simulator/src/scenarios/quorums/dead-bus-server.test.ts',
      title:
        'a write whose lead was applied unseen never has the outcome none after the lead has reconnected',
    },
  },
  {
    name: 'lead-without-merge',
    breaks: 'design principle 2: a lead replaces its siblings with the new write',
    file: REPLICA,
    from: 'merge(state, delta(context, sibling), singleAttempt);',
    to: 'merge({ ...emptyState, history: state.history }, delta(context, sibling), singleAttempt);',
  },
  {
    name: 'merge-replaces',
    breaks: 'design principle 2: a replica replaces its state with the incoming one',
    file: REPLICA,
    from: 'const merged = merge(state, incoming, singleAttemptIds);',
    to: 'const merged = merge(incoming, incoming, singleAttemptIds);\n  void state;',
    and: withoutAssertion('a merge forgets no actor'),
  },
  {
    name: 'merged-but-not-stored',
    breaks: 'design principle 1: a merge is acknowledged but not stored',
    file: REPLICAS,
    from: 'if (result.row !== undefined) this.write(cycle, table, at, before, result.row);\n    alarmOnDoubleDots',
    to: 'if (result.row !== undefined && before === undefined) this.write(cycle, table, at, before, result.row);\n    alarmOnDoubleDots',
  },
  // ---- hints ----
  {
    name: 'hint-discharged-unseen',
    breaks: 'rule 6: a hint is deleted although it changed after it was sent',
    file: HINT_LEDGER,
    from: 'if (row.digest !== digest) return;\n    if (this.isFor',
    to: 'void digest;\n    if (this.isFor',
  },
  {
    name: 'hint-gone-when-sent',
    breaks: 'rule 6: a hint is deleted before its owner has acknowledged it',
    file: HINT_EXCHANGE,
    from: "cycle.effects.push(toPeer(target, { kind: 'hintPage', id, ...page }));",
    to: "cycle.effects.push(toPeer(target, { kind: 'hintPage', id, ...page }));\n      for (const { key, digest } of pages.flatMap(({ entries }) => entries)) this.hints.markDelivered(target, key, digest);",
  },
  {
    name: 'hint-acked-unmerged',
    breaks: 'rule 6: a page of hints is acknowledged without being merged',
    file: HINT_EXCHANGE,
    from: 'const merged = this.replicas.mergeFromPeer(cycle, from, page.entries);',
    to: 'const merged = page.entries.map((entry) => ({ entry, prefix: 0, digest: entry.digest, isNew: false }));',
  },
  {
    name: 'hint-for-the-last-write-only',
    breaks: 'rule 5: a hint forgets its earlier target slots',
    file: REPLICA,
    from: 'hintSlots: (row?.hintSlots ?? 0) | hintSlots,',
    to: 'hintSlots,',
  },
  {
    name: 'hints-never-offered',
    breaks: 'rule 6: an owner never learns that a hint is held for it',
    file: HINT_EXCHANGE,
    from: "cycle.effects.push(toPeer(target, { kind: 'hintOffer', keys }));",
    to: '',
  },
  {
    name: 'no-hint-taken',
    breaks: 'rule 5: a fallback acknowledges a write without storing a hint',
    file: REPLICAS,
    from: "assert(this.hints !== undefined, 'a ready node has a hint ledger');\n      this.hints.put(at, before, next);",
    to: "assert(this.hints !== undefined, 'a ready node has a hint ledger');",
  },
  {
    name: 'full-fallback-acks',
    breaks: 'rule 6: a full fallback acknowledges a write that it does not store',
    file: REPLICA_SERVER,
    from: "before, result.row)) {\n      refuse(cycle, from, message, 'busy');\n      return;\n    }\n    this.replicas.mutations++;\n    this.replicas.storeMerged",
    to: "before, result.row)) {\n      cycle.effects.push(send(addressOf(from), { kind: 'mergeReply', id: message.id }));\n      return;\n    }\n    this.replicas.mutations++;\n    this.replicas.storeMerged",
  },
  // ---- quorums ----
  {
    name: 'one-fewer-for-w',
    breaks: 'design principle 1: a write is acknowledged with W - 1 copies',
    file: QUORUM,
    from: 'return verdict(w, pw, sloppy, tally);',
    to: 'return verdict(Math.max(1, w - 1), pw, sloppy, tally);',
  },
  {
    name: 'one-fewer-for-r',
    breaks: 'I6: a read is answered by R - 1 replicas',
    file: QUORUM,
    from: 'return verdict(r, pr, sloppy, tally);',
    to: 'return verdict(Math.max(1, r - 1), pr, sloppy, tally);',
  },
  {
    name: 'fallbacks-count-as-owners',
    breaks: 'I6: a strict quorum counts fallbacks',
    file: QUORUM,
    from: 'const got = tally.owners + (sloppy ? tally.others : 0);',
    to: 'const got = tally.owners + tally.others;',
  },
  {
    name: 'pw-ignored',
    breaks: 'I6: PW and PR are ignored',
    file: QUORUM,
    from: 'return got >= any && tally.owners >= owners ? MET : PENDING;',
    to: 'return got >= any ? MET : PENDING;',
  },
  {
    name: 'counted-by-node',
    breaks: 'I6: an owner and its fallback count as two copies',
    file: COPIES,
    from: 'count(tally, slotStatus(slot, copies, nodes));',
    to: "count(tally, slotStatus(slot, copies, nodes));\n  for (const { isHint, status } of copies) if (isHint && status === 'acked') tally.others++;",
  },
  {
    name: 'sent-is-acked',
    breaks: 'design principle 1: a copy counts as soon as it is sent',
    file: REPLICATION,
    from: "target.status = 'open';\n    target.sentMs = env.nowMs;",
    to: "target.status = 'acked';\n    target.sentMs = env.nowMs;",
  },
  {
    name: 'silence-is-refusal',
    breaks: 'I12: a write whose lead did not reply gets outcome "none"',
    file: LEADS,
    from: "return this.options.found === undefined && this.attempts.every(hadNoEffect) ? 'none' : 'unknown';",
    to: "return 'none';",
  },
  {
    name: 'no-stand-in',
    breaks: 'I12: no fallback is used for a dead owner',
    file: PLACEMENT,
    from: 'if (next === undefined) return undefined;',
    to: 'if (next === undefined || slot >= 0) return undefined;',
  },
  {
    name: 'twin-is-another-write',
    breaks: 'design principle 5: every attempt is a separate write',
    file: LEADS,
    from: 'writeId: write.writeId,\n        keyed',
    to: 'writeId: this.attempts.length === 0 ? write.writeId : `${write.writeId.slice(0, 15)}!`,\n        keyed',
  },
  {
    name: 'sole-though-led-twice',
    breaks: 'rule 2: a write that may have a duplicate attempt is marked single-attempt',
    file: LEADS,
    from: "const isOnlyMint = this.attempts.length === 1 && !attempt.possiblyDone && outcome === 'minted';",
    to: "const isOnlyMint = outcome === 'minted';",
  },
  // ---- reads ----
  {
    name: 'absent-without-owners',
    breaks: 'rule 7: "not found" is returned without R owners',
    file: READ,
    from: 'if (owners < quorum.r)',
    to: 'if (owners < 0)',
  },
  {
    name: 'pr-ignored',
    breaks: 'I6: a read is answered by fewer owners than PR',
    file: READ_RULES,
    from: 'this.replies.tally().owners >= this.quorum.pr;',
    to: 'true;',
  },
  {
    name: 'strangers-vouch',
    breaks: 'rule 7: a node that is not an owner and has no hint counts towards the read quorum',
    file: REPLIES,
    from: "isAuthoritative: content !== 'suspect' && (role === 'owner' ? contact.isOwner : role === 'holder'),",
    to: "isAuthoritative: content !== 'suspect',",
  },
  {
    name: 'suspects-vouch',
    breaks: 'I14: a suspect row counts towards the read quorum',
    file: REPLIES,
    from: "isAuthoritative: content !== 'suspect' && (",
    to: "isAuthoritative: content === 'suspect' || (",
  },
  {
    name: 'first-state-wins',
    breaks: 'I6: a read returns the state of one replica instead of the merge',
    file: REPLIES,
    from: 'return merged === undefined ? state : merge(merged, state, this.singleAttempt).state;',
    to: 'return state;',
  },
  {
    name: 'digests-by-length',
    breaks: 'I3: a read treats states with different digests as equal',
    file: REPLIES,
    from: 'carriesState(reply) && reply.digest === digest',
    to: "carriesState(reply) && digest !== ''",
  },
  {
    name: 'session-forgotten',
    breaks: 'I5: a read may be older than the context that its client sent',
    file: READ,
    from: 'rules.isStale(state, env.ring)',
    to: 'false',
  },
  {
    name: 'no-read-repair',
    breaks: 'I3: a read does not repair a stale owner',
    file: READ_REPAIR,
    from: 'if (!replies.callsForRepair) return undefined;',
    to: 'if (replies.contacts.length >= 0) return undefined;',
  },
  {
    name: 'spares-count-as-replies',
    breaks: 'I6: a read that queries R owners counts the others as if they had agreed',
    file: READ,
    from: 'const verdict = rules.verdict(tally);',
    to: 'const assumed = replies.hasState && queries.hasSpares ? replies.owners.length - replies.contacts.length : 0;\n    const verdict = rules.verdict(Object.assign(tally, { owners: tally.owners + assumed }));',
  },
  {
    name: 'heals-at-once',
    breaks: 'I14: any read makes a suspect row authoritative',
    file: READ_REPAIR,
    from: 'inTime && !isMoving && replies.haveOtherOwnersSentState(node);',
    to: 'inTime && !isMoving;',
  },
  {
    name: 'heals-without-waiting',
    breaks: 'I14: a suspect row becomes authoritative while its earlier acknowledgements may still count',
    file: REPLICA,
    from: 'othersReadMs !== undefined && othersReadMs > since.monoMs + IN_FLIGHT_MS_MAX;',
    to: 'othersReadMs !== undefined;',
  },
  {
    name: 'read-context-covers-less',
    breaks: 'I4: the context of a read omits an actor, so superseded values remain as siblings',
    file: READ_RULES,
    from: 'contextOf(state, this.replies.singleAttempt), epoch',
    to: 'contextOf({ ...state, history: { actors: state.history.actors.slice(1), ranges: state.history.ranges.slice(1) } }, this.replies.singleAttempt), epoch',
  },
  {
    name: 'parts-of-two-answers',
    breaks: 'rule 3: parts of two different replies from one node are joined',
    file: PAGES,
    from: 'if (response !== this.response || count !== this.count) this.received.clear();',
    to: '',
    killedBy: {
      file: 'shared/src/protocol/pages.test.ts',
      title:
        'a reassembled response is exactly one that was sent, under loss, reordering, duplicates and restarts',
    },
  },
  // ---- the coordinator ----
  {
    name: 'repeat-checks-again',
    breaks: 'rule 17: a retry fails its condition because of its own first attempt',
    file: 'coordinator/src/core/kinds/conditional.ts',
    from: 'run.request.write, read);\n  if (knowsWrite(read.state, write.writeId))',
    to: 'run.request.write, read);\n  if (knowsWrite(read.state, `${write.writeId}x`))',
  },
  {
    name: 'conditions-always-hold',
    breaks: 'rule 17: a condition is not checked',
    file: 'coordinator/src/core/request/precondition.ts',
    from: 'if (condition === undefined) return',
    to: 'if (condition === undefined || read.atMs > 0) return',
  },
  {
    name: 'condition-covers-nothing',
    breaks: 'rule 17: a conditional write does not supersede the values that it checked',
    file: 'coordinator/src/core/kinds/conditional.ts',
    from: 'context ?? read.context',
    to: 'context ?? { history: { actors: [], ranges: [] }, writes: [] }',
  },
  {
    name: 'kept-expiry-grows',
    breaks: 'rule 21: a put that keeps the TTL extends it',
    file: 'coordinator/src/core/kinds/keep-ttl.ts',
    from: 'exactTtl(write.writtenAtMs, endMs)',
    to: 'exactTtl(write.writtenAtMs, endMs + 60_000)',
  },
  {
    name: 'delete-covers-nothing',
    breaks: 'rule 17: a delete without a context does not supersede the values that it read',
    file: 'coordinator/src/core/kinds/blind-delete.ts',
    from: 'run.write(write, read.context)',
    to: 'run.write(write, { history: { actors: [], ranges: [] }, writes: [] })',
  },
  {
    name: 'context-covers-its-future',
    breaks: 'design principle 4: a context covers dots that were never issued',
    file: CONTEXT,
    from: 'const own = historyOf(dots);',
    to: 'const own = historyOf(dots.flatMap((dot) => [dot, { ...dot, counter: dot.counter + 1 }]));',
  },
  // ---- anti-entropy ----
  {
    name: 'tree-misses-writes',
    breaks: 'I3: writing a row does not update the Merkle tree',
    file: TREES,
    from: 'this.toggle(at, difference);',
    to: ';',
  },
  {
    name: 'tree-keeps-what-was',
    breaks: 'I3: the old hash of a row stays in the Merkle tree beside the new one',
    file: TREES,
    from: 'this.toggle(at, difference);',
    to: 'this.toggle(at, newHash);',
  },
  {
    name: 'tree-counts-twice',
    breaks: 'I3: a row written ahead of the scan that builds the tree is counted twice',
    file: TREES,
    from: 'return this.built !== undefined && isUpTo(at, this.built);',
    to: 'return true;',
  },
  {
    name: 'saved-trees-stay',
    breaks: 'I3: saved Merkle trees are trusted after a crash, without the writes since',
    file: 'storage/src/core/summary/summary.ts',
    from: 'trees.redo(entry.leaf, entry.difference);',
    to: '',
  },
  {
    name: 'saved-counts-stay',
    breaks: 'saved counts are trusted after a crash, without the writes since',
    file: 'storage/src/core/summary/summary.ts',
    from: 'counts?.replace(entry.counted);',
    to: ';',
  },
  {
    name: 'replaced-rows-uncounted',
    breaks: 'I3: the old hash of a corrupt row stays in the tree beside its replacement',
    file: TREES,
    from: 'this.stale.add(leaf);',
    to: '',
  },
  {
    name: 'trees-built-at-once',
    breaks: 'bounded: the build of the trees ignores the rows of its slice',
    file: TREES,
    from: 'entries: limit,',
    to: 'entries: 2 ** 31,',
  },
  {
    name: 'recount-misses-writes',
    breaks: 'I3: the recount of a leaf loses a write behind its cursor',
    file: TREES,
    from: 'recount.sum = xor(recount.sum, row);',
    to: 'return;',
    killedBy: {
      file: 'storage/src/core/anti-entropy/trees.test.ts',
      title:
        'a leaf is right after a recount that writes, further corrupt rows and the build interleave with',
    },
  },
  {
    name: 'replaced-rows-keep-counts',
    breaks: 'usage: the counts keep what a corrupt row held, and lack its replacement',
    file: 'storage/src/core/usage/usage.ts',
    from: 'if (this.isCounted(at)) this.discard(monoMs);',
    to: 'if (this.isCounted(at) && monoMs < 0) this.discard(monoMs);',
    killedBy: {
      file: 'simulator/src/scenarios/api/usage.test.ts',
      title: 'a node counts again after a crash, a corrupt row, and a clock that was ahead',
    },
  },
  {
    name: 'rows-that-differ-stay',
    breaks: 'I3: anti-entropy sends only missing rows, not those that differ',
    file: MERKLE_EXCHANGE,
    from: 'if (peerRow?.hash === shortHash(hash)) continue;',
    to: 'if (peerRow !== undefined) continue;',
  },
  {
    name: 'last-place-skipped',
    breaks: 'I3: the last row of each page is never sent',
    file: POSITIONS,
    from: 'return { positions: groupByPosition(entries), reached: end };',
    to: 'return { positions: groupByPosition(entries).slice(0, -1), reached: end };',
  },
  {
    name: 'no-scrub',
    breaks: 'I14: a corrupt row that no client reads is never repaired',
    file: SCRUBBER,
    from: 'if (repair !== undefined) this.quota = this.state?.scrub.quota(repair.scrubRowsPerSecond, now.monoMs);',
    to: '',
    // Otherwise anti-entropy would find the corrupt row when it rehashes its leaf.
    and: {
      file: COMPONENTS,
      from: 'if (isSuspect(entry)) this.repairer.onCorruptRow(',
      to: 'if (false) this.repairer.onCorruptRow(',
    },
  },
  {
    name: 'heals-by-one',
    breaks: 'I14: a suspect row becomes authoritative after a response from only one other owner',
    file: REPAIRER,
    from: 'if (repair.waiting.size === 0) this.endRound',
    to: 'this.endRound',
  },
  {
    name: 'gives-up-at-once',
    breaks: 'I14: a corrupt row that no other owner has is declared lost while a write may be in flight',
    file: REPLICAS,
    from: 'if (requestedMs <= lostMs + IN_FLIGHT_MS_MAX) return lostMs;',
    to: '',
  },
  // ---- refills and topology ----
  {
    name: 'refilling-vouches',
    breaks: 'rule 13: a node with an empty disk is authoritative during its refill',
    file: REPLICAS,
    from: 'const isAuthoritative = ring.isOwner(vnode, name) && !this.isRefilling;',
    to: 'const isAuthoritative = ring.isOwner(vnode, name);',
  },
  {
    name: 'refilled-by-one',
    breaks: 'rule 13: a refill copies from only one other owner',
    file: SOURCES,
    from: 'if (hasLost) return others;',
    to: 'if (hasLost) return others.slice(0, 1);',
  },
  {
    name: 'refill-skips-a-stretch',
    breaks: 'rule 13: a refill treats a partial response as covering the whole range',
    file: REFILL,
    from: 'range.first = reached;',
    to: 'range.first = range.requestedEnd;',
  },
  {
    name: 'refill-forgets-rows-that-differ',
    breaks: 'rule 13: a refill sends only missing rows, not those that differ',
    file: REFILL_SERVER,
    from: 'have.get(prefix) === shortHash(hash)',
    to: 'have.has(prefix)',
  },
  {
    name: 'disk-not-checked',
    breaks: 'rule 11: a node is a member by its name alone, whatever disk it has',
    file: COMPONENTS,
    from: 'const self = entry?.disk === store.disk ? entry : undefined;',
    to: 'const self = entry;',
  },
  {
    name: 'epoch-ignored',
    breaks: 'rule 11: a request sent under another topology is served',
    file: REPLICA_SERVER,
    from: "if (!this.topologies.isShared(cycle, from)) return 'wrong_epoch';\n    if (!this.readiness",
    to: 'if (!this.readiness',
  },
  // ---- moves ----
  {
    name: 'half-a-slot-counts',
    breaks: 'rule 10: a moving slot counts when only one of its nodes has the write',
    file: COPIES,
    from: "const transition = bestOf(slot, 'transition', copies);",
    to: 'const transition = owner;',
  },
  {
    name: 'seconds-not-written',
    breaks: 'rule 10: transition replicas get no writes while they are being filled',
    file: REPLICATION,
    from: "this.addTargets(env, preferences.transitionReplicas, 'transition');",
    to: '',
    and: {
      file: COPIES,
      from: 'if (transitionReplica === undefined) return owner;',
      to: 'if (transitionReplica === undefined || slot >= 0) return owner;',
    },
  },
  {
    name: 'owners-to-be-vouch',
    breaks: 'rule 10: a transition replica serves reads before it is filled',
    file: REPLICAS,
    from: 'const isAuthoritative = ring.isOwner(vnode, name) && !this.isRefilling;',
    to: 'const isAuthoritative = !this.isRefilling;',
    killedBy: {
      file: 'simulator/src/scenarios/reconfiguration/moves.integration.test.ts',
      title: 'a joining node serves no reads before it is filled',
    },
    and: {
      file: QUERIES,
      from: 'const preferences = env.preferences(this.vnode);',
      to: 'const real = env.preferences(this.vnode); const preferences = { ...real, owners: real.owners.map((name, slot) => real.transitionReplicas[slot] ?? name) };',
    },
  },
  {
    name: 'switched-to-unfilled',
    breaks: 'rule 10: reads switch to new owners before they are filled',
    file: RECONFIGURATION,
    from: 'const isFilled = refillClient.isDone &&',
    to: "const isFilled = (self.state !== 'refilling' || refillClient.isDone) &&",
  },
  {
    name: 'one-is-enough-to-go-on',
    breaks: 'rule 10: a move advances when one member is ready instead of all',
    file: MOVE_PROGRESS,
    from: "if (!members.every((each) => each.state !== 'refilling' && isReady(each.name))) return undefined;",
    to: 'if (!members.some((each) => isReady(each.name))) return undefined;',
  },
  {
    name: 'filled-from-one',
    breaks:
      'rule 10: a new owner is filled only from the old owner of its slot, which may have lost data unknowingly',
    file: SOURCES,
    from: '[owners[slot], ...owners.toSpliced(slot, 1)]',
    to: '[owners[slot]]',
  },
  {
    name: 'filled-from-nobody',
    breaks: 'rule 10: a new owner is not filled and has only the new writes',
    file: SOURCES,
    from: "return phase === 'filling' ?",
    to: 'return phase === undefined ?',
  },
  {
    name: 'dropped-while-written',
    breaks: 'rule 10: an old owner drops its rows while it still takes writes',
    file: RANGE_CLEANUP,
    from: '(vnode) => ring.slotOf(vnode, name) < 0',
    to: '(vnode) => !ring.isOwner(vnode, name)',
  },
  {
    name: 'dropped-by-mistake',
    breaks: 'I10: rows of the next vnode are dropped too',
    file: THROTTLED_SCAN,
    from: 'prefixesOf(wholeVnode(vnode), this.ring.vnodes)',
    to: 'prefixesOf(wholeVnode((vnode + 1) % this.ring.vnodes), this.ring.vnodes)',
  },
  {
    name: 'hint-goes-with-one-half',
    breaks: 'rule 6: a hint for a moving slot is deleted when only one of its two nodes has it',
    file: HINT_TARGETS,
    from: ', ring.transitionReplicas(vnode)[slot]].filter',
    to: '].filter',
  },
  {
    name: 'hints-left-behind',
    breaks: 'rule 6: a node leaves with undelivered hints',
    file: RECONFIGURATION,
    from: ' || wouldStrandHints',
    to: '',
  },
  {
    name: 'hints-of-new-owners-ignored',
    breaks: 'rule 10: a move ends while a new owner also holds a hint, so two copies are on one disk',
    file: HINT_LEDGER,
    from: 'return this.tally.addresses.some(isSecondCopy);',
    to: 'return isSecondCopy === undefined;',
    killedBy: {
      file: 'simulator/src/scenarios/reconfiguration/hints-of-new-owners.test.ts',
      title: 'a write survives when a hint holder that became its owner loses its disk during the move (N=2)',
    },
  },
  {
    name: 'old-plans-are-chosen',
    breaks: 'rule 11: a member that is back is replaced by a proposal made while it was down',
    file: TOPOLOGY_PAXOS,
    from: 'if (nowMs - this.plannedMs > PLAN_MS) this.giveUpPlan();',
    to: 'void nowMs;',
    killedBy: {
      file: 'simulator/src/scenarios/reconfiguration/stale-plans.test.ts',
      title:
        'a stale proposal does not finish a move after the new owner lost its disk, so the old owner keeps its rows',
    },
  },
  {
    name: 'hints-for-seconds-ignored',
    breaks: 'rule 10: reads switch to new owners while hints for them are undelivered',
    file: RECONFIGURATION,
    from: 'hints.blocksMove || ',
    to: '',
  },
  {
    name: 'own-hints-taken-for-delivered',
    breaks: 'rule 6: a node drops its hints for a slot that it now owns without merging them',
    file: OWN_HINTS,
    from: 'const merged = this.replicas.mergeFromPeer(cycle, this.name, parts);',
    to: 'const merged = parts;',
    killedBy: {
      file: 'simulator/src/scenarios/quorums/holders-that-become-owners.test.ts',
      title:
        "a read finds a write that exists only in a hint after the hint's holder has become an owner of the key (rule 7)",
    },
  },
  {
    name: 'leavers-asked-for-ever',
    breaks: 'I14: the repair of a corrupt row waits forever for a former owner',
    file: REPAIRER,
    from: 'this.requester.clear();\n    for (const { waiting } of this.repairs.values()) waiting.clear();',
    to: '',
  },
  // ---- reap rounds ----
  {
    name: 'reaped-beside-hints',
    breaks: 'rule 8: a superseded write is pruned while a hint still has it',
    file: COMPARISON,
    from: 'hinted.has(vnode) ||',
    to: '',
    killedBy: {
      file: 'storage/src/core/reaping/comparison.test.ts',
      title: 'a reap round skips a vnode for which a member holds a hint, even if its owners are equal',
    },
  },
  {
    name: 'reaped-unequal',
    breaks: 'rule 8: a vnode is reaped although its owners differ',
    file: COMPARISON,
    from: "new Set(roots).size === 1 ? 'equal' : 'differ'",
    to: "'equal'",
    killedBy: {
      file: 'storage/src/core/reaping/comparison.test.ts',
      title: 'owners differ if they also differed in a row that is not busy',
    },
  },
  {
    name: 'reaped-before-all-have-told',
    breaks: 'rule 8: a reap round ends without the reports of members that are down',
    file: REAPER,
    from: 'if (topology.members.some(({ name }) => !this.reports.has(name))) return undefined;',
    to: '',
    killedBy: {
      file: 'simulator/src/scenarios/reaping/reap-rounds.long.test.ts',
      title: 'a reap round that has begun removes nothing until every member has reported',
    },
  },
  {
    name: 'reaped-while-written',
    breaks: 'rule 8: a row is pruned although it was written after the round began',
    file: PRUNER,
    from: 'if (changedIn >= reapEpoch) return',
    to: 'if (changedIn < 0) return',
  },
  {
    name: 'sent-on-behind-a-round',
    breaks: 'rule 8: a coordinator sends a state that it read before a reap round after that round',
    file: WRITE,
    from: 'if (this.minted.discardIfOutdated(env.ring)) this.leads.requireOriginal();',
    to: '',
    killedBy: {
      file: 'simulator/src/scenarios/reaping/reap-rounds.long.test.ts',
      title:
        'a write in flight across a reap round is reconfirmed by its lead, so its stale copy resurrects nothing',
    },
  },
  {
    name: 'repeats-forgotten-at-once',
    breaks: 'rule 8: a write id is pruned in the first round, so a prompt retry is not recognised',
    file: PRUNE,
    from: 'pruned === undefined || !isAmong(pruned.agedIds, writeId)',
    to: 'writeId === undefined',
  },
  {
    name: 'tombstones-pruned-with-their-dots',
    breaks: 'rule 8: a tombstone returns from an owner that has not pruned it',
    file: PRUNE,
    from: 'historyOf(all.flatMap(({ dots }) => dots))',
    to: 'historyOf(siblings.flatMap(({ dots }) => dots))',
    killedBy: {
      file: 'simulator/src/scenarios/reaping/busy-keys.integration.test.ts',
      title: 'a tombstone that one owner has not pruned does not return beside the write that replaced it',
    },
  },
  {
    name: 'deletions-stay',
    breaks: 'rule 8: a deleted key is never reaped',
    file: PRUNE,
    from: 'if (isUnchanged && siblings.every(({ deleted }) => deleted)) return undefined;',
    to: 'void isUnchanged;',
  },
  {
    name: 'values-reaped',
    breaks: 'rule 8: a live value is reaped if it has not changed since the previous round',
    file: PRUNE,
    from: 'if (isUnchanged && siblings.every(({ deleted }) => deleted)) return undefined;',
    to: 'if (isUnchanged) return undefined;',
  },
  // ---- key listing ----
  {
    name: 'listing-hurries',
    breaks: 'listing: a page omits keys that only a slower owner has',
    file: LISTING,
    from: 'if (first === undefined || this.isAnyScanBefore(first)) {',
    to: 'if (first === undefined) {',
  },
  {
    name: 'deleted-keys-listed',
    breaks: 'listing: a page includes deleted keys',
    file: LISTING,
    from: ' || entries.every((entry) => isGone(entry, this.request.atMs))) return undefined;',
    to: ') return undefined;',
  },
  {
    name: 'reverse-listing-ascends',
    breaks: 'listing: an owner answers a reverse listing with the lowest keys first',
    file: 'storage/src/core/replica/listing.ts',
    from: 'store.scanKeys(from, end, count, order.reverse);',
    to: 'store.scanKeys(from, end, count);',
  },
  {
    name: 'listing-ends-at-stop',
    breaks: 'listing: an owner that has paused among deleted keys reports that no more follow',
    file: 'storage/src/core/replica/listing.ts',
    from: '(stop ?? order.last)',
    to: 'order.last',
    killedBy: {
      file: 'simulator/src/scenarios/api/listing-ranges.test.ts',
      title:
        'every listing equals a sorted model, with deleted and expired keys, a stale owner and a dead one',
    },
  },
  // ---- expiry ----
  {
    name: 'expired-shown',
    breaks: 'rule 21: an expired value is still returned',
    file: EXPIRY,
    from: '&& endOf(sibling) <= nowMs',
    to: '&& endOf(sibling) <= -nowMs',
  },
  {
    name: 'touch-revives',
    breaks: 'rule 33: a touch extends a value that has expired',
    file: EXPIRY,
    from: 'const isLive = !sibling.deleted && !hasExpired(sibling, nowMs);',
    to: 'const isLive = !sibling.deleted && nowMs > 0;',
  },
  {
    name: 'touch-lost-in-merge',
    breaks: 'rule 33: a merge keeps the expiry that the put gave a value',
    file: TTL,
    from: 'return isOtherAhead ? ttlFrom',
    to: 'return isOtherAhead && rankOf(kept) > 0 ? ttlFrom',
  },
  {
    name: 'touch-cannot-shorten',
    breaks: 'rule 33: a shortened expiry loses to the one that it replaced',
    file: EXPIRY,
    from: ' + (isShortened ? 1 : 0);',
    to: ';',
    killedBy: {
      file: 'shared/src/causality/expiry.test.ts',
      title: 'a touch wins over the expiry that it saw, whether it extends, shortens or removes it',
    },
  },
  {
    name: 'touch-not-replicated',
    breaks: 'rule 33: a touch is acknowledged before any replica has it',
    file: 'coordinator/src/core/kinds/touch.ts',
    from: 'if (live !== undefined) yield*',
    to: 'if (live !== undefined && atMs % 4 >= 1) yield*',
  },
  {
    name: 'touch-is-a-write',
    breaks: 'rule 33: a touch writes the value again, and so undoes a concurrent delete',
    file: 'coordinator/src/core/kinds/touch.ts',
    from: 'const read = { ...stored, state, atMs };',
    to: "const again = live && { ...live, writeId: [...live.writeId].toReversed().join('') };\n    const read = { ...stored, state: again ? { ...state, siblings: [again] } : state, atMs };",
  },
  {
    name: 'reaped-before-it-expires',
    breaks: 'rule 21: a reap round removes values that have not expired yet',
    file: REAPER,
    from: 'reaped: { atMs, expiredMs, epochs }',
    to: 'reaped: { atMs, expiredMs: Number.MAX_SAFE_INTEGER, epochs }',
  },
  {
    name: 'expired-stay',
    breaks: 'rule 21: an expired value is never reaped',
    file: PRUNE,
    from: 'hasExpired(sibling, expiredMs) ? deletionOf(sibling) : sibling',
    to: 'sibling.deleted ? deletionOf(sibling) : sibling',
  },
  {
    name: 'hints-for-others-not-owned',
    breaks: "rule 7: a new owner's reads ignore the hints that it holds for another slot",
    file: OWN_HINTS,
    from: "(vnode) => ring.slotOf(vnode, name) >= 0, 'hints'",
    to: "(vnode) => vnode < 0, 'hints'",
    killedBy: {
      file: 'simulator/src/scenarios/quorums/holders-that-become-owners.test.ts',
      title:
        "a read finds a write that exists only in a hint after the hint's holder has become an owner of the key (rule 7)",
    },
  },
  {
    name: 'backup-brings-back',
    breaks: 'rule 8: a restored backup brings back values that were deleted and reaped',
    file: RESTORED_ROWS,
    from: 'origin.epoch < ring.reapEpochOf(vnode) &&',
    to: 'vnode < 0 &&',
  },
  {
    name: 'fresh-backups-are-dropped',
    breaks:
      'rule 8: a backup made after the last round is dropped as outdated, with a write that only it has',
    file: RESTORED_ROWS,
    from: 'origin.epoch < ring.reapEpochOf(vnode) &&',
    to: '0 < ring.reapEpochOf(vnode) &&',
    killedBy: {
      file: 'simulator/src/scenarios/recovery/backups-and-reaping.long.test.ts',
      title: 'a backup from after the last reap round brings back a write that only it has',
    },
  },
  {
    name: 'unsorted-backups-are-told',
    breaks: 'rule 8: restored rows are sent to other nodes before the outdated ones are removed',
    file: ROUTES,
    from: '(node) => !node.hasOutdatedRows;',
    to: '() => true;',
    killedBy: {
      file: 'simulator/src/scenarios/recovery/backups-and-reaping.long.test.ts',
      title: 'a restored node sends no old row to an owner that refills while the intact owner is down',
    },
  },
  {
    name: 'hints-escape-backups',
    breaks: 'rule 32: a node deletes a delivered hint before its backup has copied it',
    file: ROUTES,
    from: '!node.backupBarrier.isHoldingHints;',
    to: 'node.isMember;',
    killedBy: {
      file: CLUSTER_BACKUPS,
      title:
        'a cluster backup holds a hint that is delivered after its owners have copied, and before its holders have',
    },
  },
  {
    name: 'backups-without-barrier',
    breaks: 'rule 32: a node copies its part before all members are holding',
    file: 'storage/src/core/backup/backup-barrier.ts',
    from: 'absentOf(gathering).length === 0',
    to: 'absentOf(gathering).length <= 2',
    killedBy: {
      file: CLUSTER_BACKUPS,
      title: 'no node copies its part of a cluster backup until every node keeps its hints',
    },
  },
  {
    name: 'rows-escape-backups',
    breaks: 'rule 32: a node drops the rows of a moved vnode before its backup has copied them',
    file: 'storage/src/core/refill/range-cleanup.ts',
    from: 'this.store.readOnly || this.backup.isHolding;',
    to: 'this.store.readOnly;',
    killedBy: {
      file: CLUSTER_BACKUPS,
      title: 'a cluster backup holds a row that moves to a node that has already copied',
    },
  },
  {
    name: 'rounds-during-backups',
    breaks: 'rule 32: a reap round runs while members copy their parts',
    file: 'storage/src/core/components.ts',
    from: 'return { isSettled, isBackingUp,',
    to: 'return { isSettled, isBackingUp: isBackingUp && !isSettled,',
    killedBy: {
      file: CLUSTER_BACKUPS,
      title: 'reap rounds wait for a cluster backup, so a replica that missed a delete cannot undo it',
    },
  },
  {
    name: 'cut-logs-vouch',
    breaks: 'I6: an owner with a truncated WAL counts towards read quorums',
    file: REPLICAS,
    from: 'return this.mayHaveLostCommits || this.ring?.member',
    to: 'return this.ring?.member',
  },
  {
    name: 'old-copies-stay',
    breaks: 'rule 8: a node keeps using a reattached disk from before a reap round',
    file: ROUND_RECORD,
    from: 'if (ring.lastReapEpoch > known)',
    to: 'if (known < 0)',
  },
  {
    name: 'one-fallback-for-two-owners',
    breaks: 'I6: one fallback for two owners counts as two copies',
    file: PLACEMENT,
    from: '(name) => this.targetOf(name) === undefined && env.node(name).isWritable(env.nowMs),',
    to: "(name) => !this.targets.some((t) => t.node === name && (!t.isHint || t.status === 'failed')) && env.node(name).isWritable(env.nowMs),",
    and: {
      file: REPLICATION,
      from: 'const target = this.placement.targetOf(node);\n    if (target === undefined || !target.unacked.includes(requestId)) return false;\n    target.unacked = target.unacked.filter((id) => id !== requestId);\n    if (target.unacked.length > 0) return false;',
      to: "const target = this.placement.targets.find((t) => t.node === node && t.unacked.includes(requestId));\n    if (target === undefined) return false;\n    target.unacked = target.unacked.filter((id) => id !== requestId);\n    if (target.unacked.length > 0) return false;\n    target.status = 'acked';",
    },
  },
  {
    name: 'repairs-whom-it-needed',
    breaks: 'I3: read repair reaches only the replicas that replied before the quorum was met',
    file: READ,
    from: 'if (this.replies.isRepairAwaited && env.nowMs < this.options.deadlineMs) {',
    to: 'if (env.nowMs < 0) {',
    killedBy: {
      file: 'coordinator/src/core/read/read-late.test.ts',
      title: 'a read repairs an owner that replies after the client was answered',
    },
  },
  {
    name: 'busy-key-forgets-at-once',
    breaks: 'rule 8: a row that was written during a round loses all its superseded ids',
    file: PRUNE,
    from: 'state.supersededIds.filter((id) => !isAmong(old, id))',
    to: 'state.supersededIds.filter((id) => !isAmong(all, id))',
  },
  {
    name: 'busy-on-one-owner-is-enough',
    breaks: 'rule 8: a round ignores a row that only some owners have written since it began',
    file: COMPARISON,
    from: 'return new Set(roots).size === 1 ?',
    to: 'return new Set(roots).size === 1 || owners.some(({ rows }) => rows.size > 0) ?',
    killedBy: {
      file: 'storage/src/core/reaping/comparison.test.ts',
      title:
        'owners differ if one of them has not written the differing row, because that owner would prune it',
    },
  },
  {
    name: 'run-spans-a-gap',
    breaks: "rule 2: a writer's higher sequence number supersedes a lower one that is still live",
    file: SUPERSEDED_IDS,
    from: 'run.last < above.first - 1',
    to: 'run.last < 0',
  },
  {
    name: 'runs-close-nothing',
    breaks: "rule 2: a duplicate attempt brings a writer's older write back",
    file: SUPERSEDED_IDS,
    from: '(isRun(other) && covers(runOf(other)))',
    to: 'false',
    killedBy: {
      file: 'shared/src/causality/superseded-ids.test.ts',
      title: 'a run removes a duplicate attempt at an old write but keeps a write that it does not cover',
    },
  },
  {
    name: 'passed-sequence-is-led',
    breaks: 'rule 2: a retry with a lower sequence number is written again',
    file: 'shared/src/causality/used-ids.ts',
    from: 'if (highest < sequenceOf(writeId)) return undefined;',
    to: 'if (highest !== sequenceOf(writeId)) return undefined;',
    and: { file: SUPERSEDED_IDS, from: '(isRun(other) && covers(runOf(other)))', to: 'false' },
  },
  {
    name: 'twinned-write-is-settled',
    breaks: 'rule 1: the id of a write that two leads accepted is forgotten',
    file: REQUEST_EXECUTOR,
    from: 'operation.mayHaveDuplicateAttempt && !write.keyed',
    to: 'false',
    killedBy: {
      file: 'simulator/src/scenarios/causality/superseded-writes.integration.test.ts',
      title:
        'the coordinator reports a write that two leads accepted, so that its id is never declared settled',
    },
  },
  {
    name: 'cut-context-is-not-marked',
    breaks:
      'rule 1: a context that omits superseded ids is not marked as truncated, so any replica leads a put with it',
    file: CONTEXT,
    from: 'return truncated === true || writes.length',
    to: 'return writes.length',
    and: {
      file: CONTEXT,
      from: 'export const PAST_BYTES_MAX = 640;',
      to: 'export const PAST_BYTES_MAX = 0;',
    },
  },
  {
    name: 'purges-what-will-expire',
    breaks: 'rule 21: a write removes values that have not expired yet',
    file: EXPIRY,
    from: 'const nowMs = expiryTime(state, wallMs);',
    to: 'const nowMs = expiryTime(state, wallMs) + 60_000;',
    killedBy: {
      file: 'simulator/src/scenarios/causality/busy-keys.integration.test.ts',
      title: 'a write keeps many siblings that are about to expire',
    },
  },
  {
    name: 'expired-values-count',
    breaks: 'rule 21: expired values count against the limit on siblings',
    file: REPLICA,
    from: 'expiryTime(written, hinting.wallMs));',
    to: '0);',
    killedBy: {
      file: 'simulator/src/scenarios/causality/busy-keys.integration.test.ts',
      title:
        'expired siblings do not count towards the limit on the number of siblings, and a write removes them from every replica',
    },
    and: {
      file: REPLICA,
      from: 'if (removed.length === 0) return state;',
      to: 'if (removed.length >= 0) return state;',
    },
  },
  {
    name: 'delay-is-skew',
    breaks: 'rule 21: a delayed heartbeat is mistaken for clock skew',
    file: NODE_VIEW,
    from: 'lastReport.wallMs - lastReport.monoMs + clock.best.offsetMs',
    to: 'lastReport.wallMs - lastReport.sentMs',
    killedBy: {
      file: 'coordinator/src/core/cluster/node-view.test.ts',
      title: "a heartbeat that was delayed on its way does not make the node's wall clock look ahead",
    },
  },
  {
    name: 'lww-trusts-its-clock',
    breaks: 'lww: a write with an earlier timestamp loses to one that was acknowledged before it',
    file: LAST_WRITE,
    from: 'if (aheadMs <= 0) return write;',
    to: 'if (aheadMs <= Infinity) return write;',
  },
  {
    name: 'lww-context-needs-no-read',
    breaks: 'lww: a write with an old context does not read first',
    file: 'coordinator/src/core/kinds/classify.ts',
    from: '(context !== undefined || condition === undefined)',
    to: 'context === undefined && condition === undefined',
  },
  {
    name: 'lww-first-write-wins',
    breaks: 'lww: a read may return a sibling other than the latest',
    file: LAST_WRITE,
    from: 'siblings.filter(({ writtenAtMs }) => writtenAtMs === latestMs)',
    to: 'siblings.filter(({ writtenAtMs }) => writtenAtMs <= latestMs)',
  },
  {
    name: 'bucket-ttl-ignored',
    breaks: 'rule 23: a put does not get the TTL of its bucket',
    file: 'coordinator/src/service/object-service.ts',
    from: 'ttlSeconds ?? write.defaultTtlSeconds',
    to: 'ttlSeconds ?? 0',
  },
  {
    name: 'old-properties-replace',
    breaks:
      "rule 23: a coordinator keeps overwriting unseen values after its bucket's properties have changed",
    file: BUCKETS,
    from: 'const REFRESH_MS = 2_000;',
    to: 'const REFRESH_MS = 60_000;',
    and: { file: BUCKETS, from: 'return this.isConfirmed ? rules', to: 'return true ? rules' },
    killedBy: {
      file: 'simulator/src/scenarios/api/buckets.integration.test.ts',
      title:
        'a coordinator that reads last-write-wins from only one owner and an old hint lets no put replace another',
    },
  },
  // ---- atomic keys ----
  {
    name: 'plain-ack',
    breaks: 'rule 27: a vote for a value counts although the voter has promised a higher ballot',
    file: ATOMIC_NODE,
    from: 'if (compareBallots(top, proposed) > 0)',
    to: 'if (wantsState && compareBallots(top, proposed) > 0)',
  },
  {
    name: 'lead-answers',
    breaks: 'rule 27: a read or a refusal is answered by the lead alone',
    file: CONSENSUS,
    from: "if (kind !== 'met') return;",
    to: "if (kind !== 'met' && (votes.isForClaim || votes.proposed.verdict === 'applied')) return;",
    and: withoutAssertion('a majority of the owners have voted'),
  },
  {
    name: 'no-rewrite',
    breaks: 'rule 26: a new lead shows the top value without rewriting it under its own ballot',
    file: ATOMIC_LEAD,
    from: 'const isNewLead = hasPendingClaim(register);',
    to: 'const isNewLead = false;',
  },
  {
    name: 'read-ignores-claims',
    breaks: 'rule 28: a read in one round trip shows a value although a claim ranks above it',
    file: REGISTERS,
    from: 'if (hasPendingClaim(register)) return undefined;',
    to: '',
  },
  {
    name: 'unsure-votes',
    breaks: 'rule 27: a node that may have lost its votes leads and votes',
    file: ATOMIC_NODE,
    from: 'return this.replicas.isRefilling || isSuspect(row);',
    to: 'return false;',
    and: withoutAssertion('a suspect row never leads'),
  },
  {
    name: 'any-epoch',
    breaks: 'rule 27: a vote is given under another topology than it was requested under',
    file: REPLICA_SERVER,
    from: "if (!this.topologies.isShared(cycle, from)) return 'wrong_epoch';\n    if (!this.readiness",
    to: "if (message.kind !== 'vote' && !this.topologies.isShared(cycle, from)) return 'wrong_epoch';\n    if (!this.readiness",
  },
  {
    name: 'half-pair',
    breaks: 'rule 27: a moving slot votes without its transition replica',
    file: VOTES,
    from: "voter.node === this.lead ? 'acked' : 'open'",
    to: "voter.node === this.lead || voter.role === 'transition' ? 'acked' : 'open'",
  },
  {
    name: 'quick-read-in-move',
    breaks: "rule 28: a read in one round trip is used while the key's vnode moves",
    file: REGISTERS,
    from: 'if (!ring.isMoving) return false;',
    to: 'if (ring.vnodes > 0) return false;',
  },
  {
    name: 'no-epoch-in-ballot',
    breaks: 'rule 26: ballots rank by their round alone',
    file: ATOMIC_LEAD,
    from: 'const term = { generation, epoch: minter.epoch };',
    to: 'const term = { generation, epoch: 0 };',
  },
  {
    name: 'no-receipts',
    breaks: 'rule 29: a retry is applied again',
    file: OPERATION,
    from: 'findReceipt(value.receipts, writer);',
    to: 'findReceipt(new Uint8Array(0), writer);',
  },
  {
    name: 'short-receipt-ages-others',
    breaks: "rule 29: a short receipt moves the value's clock, and so ends the other receipts early",
    file: OPERATION,
    from: 'withLaterTimes(value.receipts, shiftMs)',
    to: 'withLaterTimes(value.receipts, 0)',
    killedBy: {
      file: 'shared/src/atomic/operation.test.ts',
      title: 'the first short receipt of a key leaves the earlier receipts in force',
    },
  },
  {
    name: 'short-receipt-ignores-timeout',
    breaks: 'rule 29: a short receipt ends while its coordinator still proposes the write',
    file: 'coordinator/src/core/atomic/command.ts',
    from: 'retryForMs + timeoutMs',
    to: 'retryForMs',
    killedBy: {
      file: 'simulator/src/scenarios/atomic/short-receipts.test.ts',
      title: "outlasts the coordinator's own retries, which are not reported as replays",
    },
  },
  {
    name: 'short-receipt-ignores-client',
    breaks: 'rule 29: a short receipt ends before the time that the client asked for',
    file: 'coordinator/src/core/atomic/command.ts',
    from: 'retryForMs + timeoutMs',
    to: 'timeoutMs',
  },
  {
    name: 'receipts-by-union',
    breaks: 'rule 29: a retry is answered from the receipt of a value that lost',
    file: ATOMIC_LEAD,
    from: 'const current = currentValue(register, setting.minter);',
    to: 'const receipts = Uint8Array.from(state.siblings.flatMap((each) => [...valueOf(registerOf({ ...state, siblings: [each] }, term.generation)).receipts]));\n  const current = { ...currentValue(register, setting.minter), receipts };',
  },
  {
    name: 'early-refusal',
    breaks: 'rule 29: a refusal is reported although an earlier attempt may still be applied',
    file: PROPOSALS,
    from: 'return this.unanswered.length === 0 && !this.wasAppliedLate;',
    to: 'return true;',
    killedBy: {
      file: 'simulator/src/scenarios/atomic/operations.test.ts',
      title:
        'a create that was refused does not succeed later, when its first attempt reaches a lead after a delete',
    },
  },
  {
    name: 'expiry-not-written',
    breaks: 'rule 30: a read reports an expired value as absent without deleting it',
    file: REGISTERS,
    from: 'scope.atMs)) ? undefined :',
    to: 'scope.atMs)) ? { state: agreed, value: { ...value, content: undefined } } :',
  },
  {
    name: 'atomic-touch-revives',
    breaks: 'rule 30: a touch extends an atomic value that has expired',
    file: OPERATION,
    from: 'const value = hasExpired(stored, request.atMs) ?',
    to: "const value = request.action !== 'touch' && hasExpired(stored, request.atMs) ?",
  },
  {
    name: 'atomic-touch-repeats',
    breaks: 'rule 29: a delayed attempt at a touch is applied again',
    file: OPERATION,
    from: 'repeatOf(value, request, last);',
    to: "request.action === 'touch' ? undefined : repeatOf(value, request, last);",
    killedBy: {
      file: 'simulator/src/scenarios/atomic/expiry.test.ts',
      title: 'a delayed attempt at a touch does not undo a later touch',
    },
  },
  {
    name: 'atomic-keep-renews',
    breaks: 'rule 30: a write that keeps the expiry of an atomic key restarts it',
    file: OPERATION,
    from: "if (ttlIf === 'no_expiry' && current?.expiresAtMs !== undefined) return current.expiresAtMs;",
    to: '',
  },
  {
    name: 'revisions-restart',
    breaks: 'rule 30: a key that is created again after it was reaped counts its revisions from the start',
    file: 'shared/src/atomic/revision.ts',
    from: 'isBelow ? least',
    to: 'isBelow && previous.epoch === 0 ? { epoch: 1, count: 0 }',
  },
  {
    name: 'watch-one-owner',
    breaks: 'rule 34: a watch follows only one owner of each vnode',
    file: WATCH_OWNER_SET,
    from: 'ring.owners(vnode).toSorted());',
    to: 'ring.owners(vnode).toSorted().slice(0, 1));',
    and: { file: WATCH_OWNER_SET, from: 'quorum: quorumOf(ring),', to: 'quorum: 1,' },
  },
  {
    name: 'watch-unstamped-repair',
    breaks: 'rule 34: a row that a peer repairs keeps its stamp',
    file: 'storage/src/core/replica/replicas.ts',
    from: "      this.storeMerged(cycle, 'rows', at, before, result);\n      const isNew",
    to: `      const stamp = this.changes.recordWrite.bind(this.changes);
      this.changes.recordWrite = () => (isRow(before) ? stampOf(before) : 0);
      this.storeMerged(cycle, 'rows', at, before, result);
      this.changes.recordWrite = stamp;
      const isNew`,
  },
  {
    name: 'watch-reads-overlap',
    breaks: 'rule 34: a second read of a key starts during the first, whose older result may arrive last',
    file: 'coordinator/src/core/watch/unread.ts',
    from: 'if (entry.inRead === undefined) this.ready.add(entry);',
    to: 'this.ready.add(entry);',
    // Without the assertions, so that the check of watches has to find it.
    and: [
      {
        file: 'coordinator/src/core/watch/read-queue.ts',
        from: 'if (!queued.isRunning) this.pools',
        to: 'this.pools',
      },
      {
        file: 'coordinator/src/core/watch/read-queue.ts',
        from: 'assert(!queued.isRunning,',
        to: 'assert(true,',
      },
      {
        file: 'coordinator/src/core/watch/unread.ts',
        from: 'counted === this.entries.size',
        to: 'counted >= 0',
      },
      { file: WATCH_FEED, from: '(last?.era ?? 0) <= era', to: 'true' },
    ],
  },
  {
    name: 'watch-cursor-early',
    breaks: 'rule 35: a cursor covers keys that were reported but not read yet',
    file: WATCH_FEED,
    from: 'return this.unread.heldAt(node) ?? this.pollers',
    to: 'return this.pollers',
    and: {
      file: 'coordinator/src/core/watch/stream.ts',
      from: '(this.unread.heldAt(node) ?? gap.poller.position)',
      to: 'gap.poller.position',
    },
    killedBy: {
      file: 'coordinator/src/core/watch/watches.test.ts',
      title: 'holds the cursor back while a read fails, but not the events of other keys',
    },
  },
  {
    name: 'watch-position-after-scan',
    breaks: 'rule 35: the position after a scan covers the writes during it',
    file: CHANGE_SERVER,
    from: 'this.reply(cycle, poll, keys, began);',
    to: 'this.reply(cycle, poll, keys, stamps.present);',
  },
  {
    name: 'watch-no-floor',
    breaks: 'rule 36: a position stays valid although a row that was written after it has been reaped',
    file: CHANGE_SERVER,
    from: 'this.isOutdated(cycle, poll, stamps.floor)',
    to: 'this.isOutdated(cycle, poll, 0)',
  },
  {
    name: 'watch-no-reset-for-disk',
    breaks: 'rule 36: a watch goes on after a disk is replaced, and asks the new disk for all of its rows',
    file: WATCH_OWNER_SET,
    from: "before.disks === after.disks ? undefined : 'disk'",
    to: 'undefined',
    and: {
      file: CHANGE_SERVER,
      from: 'this.serve(cycle, { ...request, since, scan, mayHold });',
      to: `const known = this.stamps.isKnown(since) ? since : { life: 0, stamp: 0 };
    this.serve(cycle, { ...request, since: known, scan, mayHold });`,
    },
  },
  {
    name: 'rollback-unnoticed',
    breaks: 'rule 39: a node ignores a mark that its disk lacks',
    file: DISK_MARKS,
    from: 'lacks(this.own, mark)',
    to: 'Boolean(0)',
  },
  {
    name: 'rollback-one-mark-per-boot',
    breaks: 'rule 39: later writes of a boot get no mark',
    file: DISK_MARKS,
    from: 'replicas.mutations !== this.markedMutations',
    to: 'this.markedMutations === undefined',
    killedBy: { file: OLDER_DISKS, title: 'a rolled-back node grants no held lock again, and recovers it' },
  },
  {
    name: 'rollback-first-answer',
    breaks: 'rule 39: a starting node waits for one peer only',
    file: 'storage/src/core/cluster/mark-wait.ts',
    from: 'this.pending?.size === 0',
    to: '(this.pending?.size ?? 2) <= 1',
    killedBy: {
      file: OLDER_DISKS,
      title: 'a rolled-back node waits for the only peer that knows, which stalls for four seconds',
    },
  },
  {
    name: 'rollback-evidence-replaced',
    breaks: 'rule 39: a peer replaces a mark that its node has not checked',
    file: DISK_HISTORY,
    from: ': isSameMark(held, checked)',
    to: ': true',
    killedBy: {
      file: OLDER_DISKS,
      title:
        'a rollback is noticed late, although the node has written and restarted while the peer that knows was down',
    },
  },
  {
    name: 'rollback-overtaken',
    breaks: 'rule 39: a copy catches up with the marks of a boot that it has lost',
    file: DISK_HISTORY,
    from: ' && a.boot === b.boot',
    to: '',
    killedBy: {
      file: OLDER_DISKS,
      title:
        'a rollback to an earlier boot is noticed, although the copy has since written more marks than were lost',
    },
  },
  {
    name: 'rollback-forgotten-at-restart',
    breaks: 'rule 39: a restart ends the recovery',
    file: DISK_MARKS,
    from: 'this.isOlderCopy = true;',
    to: '',
    killedBy: { file: OLDER_DISKS, title: 'a restart does not end the recovery from a rollback' },
  },
  {
    name: 'rollback-unsaved-mark-sent',
    breaks: 'rule 39: a node sends a mark that its full disk has not stored',
    file: DISK_MARKS,
    from: 'mark: this.committed, checked',
    to: 'mark: this.own.at(-1), checked',
    killedBy: { file: OLDER_DISKS, title: 'a mark that a full disk has not stored is sent to no peer' },
  },
  {
    name: 'rollback-mark-not-resent',
    breaks: 'rule 39: a restarted peer is taken to have saved its marks',
    file: DISK_MARKS,
    from: 'this.reports.get(name)?.boot !== from.boot',
    to: 'false',
    killedBy: {
      file: OLDER_DISKS,
      title: 'a peer that crashed before it saved a mark is sent the mark again',
    },
  },
  {
    name: 'rollback-recovered-twice',
    breaks: 'rule 39: a late report of a recovered loss starts another recovery',
    file: DISK_HISTORY,
    from: 'known.series < (own[0]?.series ?? 0)',
    to: 'false',
    killedBy: {
      file: OLDER_DISKS,
      title: 'a peer that reports a rollback after the recovery starts no second one',
    },
  },
  {
    name: 'rollback-keeps-watches',
    breaks: 'rule 39: positions from before a rollback stay valid',
    file: DISK_MARKS,
    from: 'replicas.changes.outdateAll();',
    to: '',
    killedBy: { file: OLDER_DISKS, title: 'a watcher drops a write that only the rolled-back disk had' },
  },
  ...BACKUP_MUTANTS,
  ...CATCH_UP_MUTANTS,
  ...CUT_MUTANTS,
  ...DEFAULT_MUTANTS,
  ...DISK_MUTANTS,
  ...EXPIRY_MUTANTS,
  ...LATENCY_MUTANTS,
  ...ADMISSION_MUTANTS,
  ...EARLY_DOT_MUTANTS,
  ...REPLACE_MUTANTS,
  ...SILENCE_MUTANTS,
  ...SWEEP_MUTANTS,
  ...REMOVAL_MUTANTS,
  ...TRANSACTION_MUTANTS,
  ...GROUP_MUTANTS,
  ...TRANSFER_MUTANTS,
  ...ZONE_MUTANTS,
  ...LOCK_MUTANTS,
  ...REVISION_MUTANTS,
  ...GUARD_MUTANTS,
];
