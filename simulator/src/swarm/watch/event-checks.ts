import type { WatchChange } from '@circlet/coordinator/core/watch/contract.ts';
import { liveSiblings } from '@circlet/shared/causality/key-state.ts';
import { equalBytes, latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { describeRevision, type Found, type Version } from '../../checks/atomic/history.ts';
import type { AtomicLedger } from '../../checks/atomic/ledger.ts';
import { contentOf } from '../../checks/atomic/stored.ts';
import { valueOf } from '../../scenarios/story.ts';
import { isInRange, type Seen, type Watcher } from '../../scenarios/watcher.ts';
import type { ClientsOptions } from '../operation.ts';
import { ResponseChecks } from '../response-checks.ts';

/** An event promises no more than a sloppy read. */
const NO_CLAIM = { atLeast: undefined, required: undefined, dead: undefined };

/** Checks each event of a watch by itself: it shows what a client wrote, and takes no atomic key back. */
export class EventChecks {
  private readonly options: ClientsOptions;
  private readonly atomicKeys: readonly AtomicLedger[];
  private readonly reads: ResponseChecks;
  /** For each watcher's present stream, the last revision of each atomic key. */
  private readonly revisions = new Map<Watcher, Map<AtomicLedger, bigint>>();
  private readonly firstEpoch: number | undefined;

  constructor(options: ClientsOptions, atomicKeys: readonly AtomicLedger[]) {
    this.options = options;
    this.atomicKeys = atomicKeys;
    this.reads = new ResponseChecks(options);
    this.firstEpoch = options.watch.topologies.newest?.topology.epoch;
    if (options.plan.shape.watchers?.some(({ isAtomic }) => isAtomic) !== true) return;
    const where = (message: Message) => this.onProposed(message);
    options.story.world.tap({ from: options.story.world.coordinators, kind: 'propose', where }, 'watch');
  }

  check(name: string, watcher: Watcher, seen: Seen): void {
    const { blame, watch } = this.options;
    if (seen.kind === 'open') this.revisions.set(watcher, new Map());
    else if (seen.kind === 'change') this.checkChange(name, watcher, seen);
    else if (seen.kind === 'reset' && seen.reason !== 'start') {
      if (!watch.losses.hasAny && watch.topologies.newest?.topology.epoch === this.firstEpoch)
        blame('I17', `${name} was reset (${seen.reason}), although no data was lost and no epoch has passed`);
    }
  }

  private checkChange(name: string, watcher: Watcher, { key, result }: WatchChange): void {
    const { keys, blame } = this.options;
    const ordinary = keys.find((each) => equalBytes(each.key, key));
    const atomic = this.atomicKeys.find((each) => equalBytes(each.key, key));
    if (!isInRange(watcher.range, key)) blame('I17', `${name} got a key that it does not watch`);
    else if (result.kind === 'read' && ordinary !== undefined)
      this.reads.checkRead(
        ordinary,
        result.read,
        { shown: NO_CLAIM, absent: NO_CLAIM },
        `an event of ${name}`,
      );
    else if (result.kind !== 'read' && atomic !== undefined) this.checkAtomic(name, watcher, atomic, result);
    // Shrinking a plan may remove the one key of a watcher.
    else if (watcher.range.isPrefix) blame('I17', `${name} got a key that nobody wrote`);
  }

  private checkAtomic(
    name: string,
    watcher: Watcher,
    ledger: AtomicLedger,
    result: Exclude<WatchChange['result'], { readonly kind: 'read' }>,
  ): void {
    const { blame } = this.options;
    if (result.kind === 'found' && !this.wasWritten(ledger, { ...result, content: contentOf(result.body) }))
      blame('I17', `${name} got a value of ${ledger.name} that nobody wrote`);
    const { revision } = result;
    const revisions = this.revisions.get(watcher);
    const before = revisions?.get(ledger) ?? 0n;
    if (revision === undefined) return;
    if (revision < before && ledger.isIntact)
      blame(
        'I17',
        `${name} got ${ledger.name} at ${describeRevision(revision)} after ${describeRevision(before)}`,
      );
    revisions?.set(ledger, revision);
  }

  /** A transaction's write counts from its commit, which stores its revision and ETag only on the primary. */
  private wasWritten(ledger: AtomicLedger, version: Found): boolean {
    if (ledger.wasStored(version)) return true;
    const isCommit = (each: Version) =>
      'etag' in each && each.etag === version.etag && each.revision === version.revision;
    return this.atomicKeys.some((other) => other !== ledger && other.history.versions.some(isCommit));
  }

  /** A watcher's read expires a value as a client's get does, but is not in the key's history. */
  private onProposed(message: Message): false {
    if (message.kind === 'propose')
      this.atomicKeys.find(({ key }) => equalBytes(key, message.key))?.mayExpireBy(message.atMs);
    return false;
  }
}

export function describeSeen(seen: Seen): string {
  if (seen.kind === 'reset') return `reset (${seen.reason})`;
  if (seen.kind !== 'change') return seen.kind;
  const { key, result } = seen;
  const name = /(key|atomic)-\d+$/.exec(latin1(key))?.[0];
  if (result.kind === 'read')
    return `${name}: [${liveSiblings(result.read.state)
      .map((sibling) => valueOf(sibling, 8))
      .join()}]`;
  return `${name}: ${result.kind}${result.revision === undefined ? '' : ` at ${describeRevision(result.revision)}`}`;
}
