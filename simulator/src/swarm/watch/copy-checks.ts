import type { WatchChange } from '@circlet/coordinator/core/watch/contract.ts';
import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { hasIntent } from '@circlet/shared/atomic/register.ts';
import { asOf } from '@circlet/shared/causality/expiry.ts';
import { emptyState, type KeyState, liveSiblings } from '@circlet/shared/causality/key-state.ts';
import { expiryOf } from '@circlet/shared/causality/ttl.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { describeRevision } from '../../checks/atomic/history.ts';
import type { AtomicLedger } from '../../checks/atomic/ledger.ts';
import { type StoredValue, topValueOf } from '../../checks/atomic/stored.ts';
import { isCovered } from '../../checks/copies.ts';
import { valueOf } from '../../scenarios/story.ts';
import { isInRange, type Watcher } from '../../scenarios/watcher.ts';
import { calmOf } from '../must-succeed.ts';
import type { ClientsOptions, PlanKey } from '../operation.ts';

type AnyKey = Pick<PlanKey, 'name' | 'key'>;

/** A coordinator calls a stream current for less than this long after it last heard from the owners. */
const SETTLED_MS = 15_000;
/** A coordinator's clock may run ahead, so a value may be dropped this long before its expiry. */
const EXPIRY_MARGIN_MS = 1_000;
const NOTHING = 'nothing';

/** Compares the copies of watchers with the rows of the owners. */
export class CopyChecks {
  private readonly options: ClientsOptions;
  private readonly atomicKeys: readonly AtomicLedger[];
  private readonly keys: readonly AnyKey[];
  /** The digest on which the owners of each key agree, and since when. */
  private readonly agreed = new Map<
    AnyKey,
    { readonly digest: string | undefined; readonly sinceMs: number }
  >();

  /** The newest topology when each watcher last finished a reset. */
  private readonly syncedUnder = new Map<Watcher, Ring | undefined>();

  constructor(options: ClientsOptions, atomicKeys: readonly AtomicLedger[]) {
    this.options = options;
    this.atomicKeys = atomicKeys;
    this.keys = [...options.keys, ...atomicKeys];
  }

  onSynced(watcher: Watcher): void {
    this.syncedUnder.set(watcher, this.options.watch.topologies.newest);
  }

  /** Describes a replaced disk that caused no reset (rule 36). The copy shows that only if the disk had a write alone. */
  missedResetOf(watcher: Watcher): string | undefined {
    const { copies, topologies } = this.options.watch;
    const owners = this.keys.flatMap(({ key }) =>
      isInRange(watcher.range, key) ? copies.ownersOf(key) : [],
    );
    const synced = this.syncedUnder.get(watcher);
    const replaced = owners.find(
      (node) => synced?.member(node)?.disk !== topologies.newest?.member(node)?.disk,
    );
    return replaced && `has not been reset for the disk of ${replaced}`;
  }

  /** Describes the first key in which the copy differs from the owners, if there is one. */
  differenceOf(watcher: Watcher, keys = this.keys): string | undefined {
    const { watch, story } = this.options;
    const atMs = story.wallMs + EXPIRY_MARGIN_MS;
    for (const { name, key } of keys.filter((each) => isInRange(watcher.range, each.key))) {
      const state = watch.copies.merged(key);
      const stored = isAtomicKey(key)
        ? describeAtomic(topValueOf(state, watch.topologies.newest?.topology.generation ?? '')?.value, atMs)
        : describeState(state, atMs);
      const result = watcher.copy.get(latin1(key));
      const copied = describeResult(result, atMs);
      if (copied !== stored && !this.isRolledBack(key, result, state))
        return `has ${copied} for ${name}, whose owners have ${stored}`;
    }
    return undefined;
  }

  /**
   * Checks a stream that is called current, for the keys whose owners have agreed for a while. The finale alone
   * would miss most errors, because any later write or reset corrects them.
   */
  checkCurrent(name: string, watcher: Watcher): void {
    const settled = this.keys.filter((each) => isInRange(watcher.range, each.key) && this.isSettled(each));
    const difference = this.differenceOf(watcher, settled);
    if (difference !== undefined) this.options.blame('I17', `${name} is called current, but ${difference}`);
  }

  /** Whether the event shows a write that was lost with a rolled-back disk, whose node has not noticed that. */
  private isRolledBack(
    key: AnyKey['key'],
    result: WatchChange['result'] | undefined,
    stored = emptyState,
  ): boolean {
    const { watch, faults } = this.options;
    const { unnoticed } = faults.disks.rollbacks;
    if (result?.kind !== 'read')
      return (
        unnoticed.length > 0 && this.atomicKeys.some((each) => each.key === key && each.excused !== undefined)
      );
    const { state } = result.read;
    return !isCovered(state, stored) && unnoticed.some((pod) => watch.losses.hadState(pod, key, state));
  }

  private isSettled(each: AnyKey): boolean {
    const { watch, story } = this.options;
    const { nowMs } = story.world;
    const digest = this.digestOf(each);
    const known = this.agreed.get(each);
    const sinceMs = known !== undefined && known.digest === digest ? known.sinceMs : nowMs;
    this.agreed.set(each, { digest, sinceMs });
    if (digest === undefined || Math.max(sinceMs, watch.lastTopologyMs) > nowMs - SETTLED_MS) return false;
    if (!watch.losses.hasLossSince(each.key, 0)) return true;
    // Only the node that lost a write can take it back, and a stream can be current without that node.
    const calm = calmOf(this.options, each.key, nowMs - SETTLED_MS);
    return calm?.isSettled === true && [...story.world.storage, ...story.world.coordinators].every(calm.isUp);
  }

  /** Returns undefined unless all owners are equal, and no hint or intent is about to change them. */
  private digestOf({ key }: AnyKey): string | undefined {
    const { copies, topologies } = this.options.watch;
    if (isAtomicKey(key) && copies.merged(key)?.siblings.some(hasIntent)) return undefined;
    const digests = new Set(copies.ownersOf(key).map((owner) => copies.rowOf(owner, key)?.digest ?? ''));
    const hasHint = [...copies.disks.values()].some(({ hints }) => hints.has(latin1(key)));
    return digests.size > 1 || hasHint || topologies.isMoving ? undefined : [...digests][0];
  }
}

function describeResult(result: WatchChange['result'] | undefined, atMs: number): string {
  if (result === undefined || result.kind === 'absent') return NOTHING;
  return result.kind === 'read'
    ? describeState(result.read.state, atMs)
    : describeAtomic({ ...result, content: '' }, atMs);
}

function describeState(state: KeyState | undefined, atMs: number): string {
  const values = (state === undefined ? [] : liveSiblings(asOf(state, atMs))).map(
    (sibling) => `${valueOf(sibling, 8)} (${sibling.check}${describeExpiry(expiryOf(sibling))})`,
  );
  return values.toSorted().join(' and ') || NOTHING;
}

function describeAtomic(value: StoredValue | undefined, atMs: number): string {
  if (value?.content === undefined || (value.expiresAtMs ?? Number.POSITIVE_INFINITY) <= atMs) return NOTHING;
  return `${describeRevision(value.revision)} (${value.etag}${describeExpiry(value.expiresAtMs)})`;
}

function describeExpiry(atMs: number | undefined): string {
  return atMs === undefined ? '' : `, until ${atMs}`;
}
