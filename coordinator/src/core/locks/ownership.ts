import { HANDOVER_SECONDS, holderIn, idOfHolder, lockValue } from '@circlet/shared/atomic/lock-format.ts';
import type { AtomicAction, AtomicValue } from '../atomic/contract.ts';
import { decodeBody, encodeBody, NO_META } from '../request/body.ts';
import type { HolderValue, HolderView } from './contract.ts';
import { metaOfValue, valueInMeta } from './holder-value.ts';

/**
 * What the coordinator last saw in a lock's key. It may be out of date, so every write is conditional on it.
 *
 *    free --grant--> owned --renewal, or the grant of a repeated request--> owned
 *    owned --release--> free, offered, or owned by a waiter of the same coordinator
 *    offered --grant--> owned
 *    any --its TTL ends--> free
 */
export type KeyPhase = { readonly kind: 'unknown' } | Free | HeldLock | Foreign;

interface Seen {
  /** Zero if the key has no row. */
  readonly revision: bigint;
  /** When this coordinator first saw it, by the monotonic clock. */
  readonly sinceMs: number;
}

export interface Free extends Seen {
  readonly kind: 'free';
}

export interface HeldLock extends Seen {
  /** `offered`: a handover that no coordinator has granted yet. A lock of an earlier client looks the same. */
  readonly kind: 'offered' | 'owned';
  readonly etag: string;
  readonly holder: string;
  readonly contender: string;
  /** The revision of the ownership's first write, in decimal. */
  readonly token: string;
  readonly value: HolderValue | undefined;
  /** From the key's last write to its expiry. */
  readonly leaseMs: number;
}

/** Any value that expires may be the lock of a client that writes the key itself. */
interface Foreign extends Seen {
  readonly kind: 'foreign';
  readonly expires: boolean;
}

/** The metadata in which a grant keeps the fencing token. */
const TOKEN = 'token';
/** The first write of an ownership cannot know its own revision, and stores this instead. */
const OWN_REVISION = 'revision';

export function isHeld(key: KeyPhase): key is HeldLock {
  return key.kind === 'offered' || key.kind === 'owned';
}

export function phaseOf(
  { body, etag, revision, writtenAtMs, expiresAtMs }: AtomicValue,
  sinceMs: number,
): HeldLock | Foreign {
  const { meta, value } = decodeBody(body);
  const holder = holderIn(value);
  if (holder === undefined) return { kind: 'foreign', revision, sinceMs, expires: expiresAtMs !== undefined };
  const stored = meta.find(([name]) => name === TOKEN)?.[1];
  return {
    kind: stored === undefined ? 'offered' : 'owned',
    revision,
    sinceMs,
    etag,
    holder,
    contender: idOfHolder(holder),
    token: stored === undefined || stored === OWN_REVISION ? `${revision}` : stored,
    value: valueInMeta(meta),
    leaseMs: (expiresAtMs ?? Number.POSITIVE_INFINITY) - writtenAtMs,
  };
}

/** An offer has no holder yet, because its waiter may be gone. What lasts longer is the lock of an earlier client. */
export function holderOf(key: KeyPhase): HolderView | undefined {
  if (!isHeld(key)) return undefined;
  const isOffer = key.kind === 'offered' && key.leaseMs <= HANDOVER_SECONDS * 1_000;
  return isOffer ? undefined : { token: key.token, value: key.value?.text ?? '' };
}

/** Gives a holder its whole lease. It is a put, because a touch that arrives late could shorten a later lease. */
export function granting(
  over: HeldLock | undefined,
  holder: string,
  ttlSeconds: number,
  value: HolderValue | undefined,
): AtomicAction {
  const token = over?.holder === holder ? over.token : OWN_REVISION;
  return put(
    over,
    encodeBody({ ...JSON_TYPE, meta: [[TOKEN, token], ...metaOfValue(value)], value: lockValue(holder) }),
    ttlSeconds,
  );
}

export function offering(over: HeldLock, holder: string, ttlSeconds: number): AtomicAction {
  return put(over, encodeBody({ ...JSON_TYPE, meta: NO_META, value: lockValue(holder) }), ttlSeconds);
}

export function freeing({ etag }: HeldLock): AtomicAction {
  return { kind: 'delete', condition: { kind: 'matches', etags: [etag] }, identity: undefined };
}

/** Without an identity, which only a release has, all writes share the coordinator's one receipt (rule 29). */
function put(over: HeldLock | undefined, body: Uint8Array, ttlSeconds: number): AtomicAction {
  const condition = over ? { kind: 'matches' as const, etags: [over.etag] } : { kind: 'absent' as const };
  return { kind: 'put', condition, identity: undefined, body, ttlSeconds };
}

const JSON_TYPE = { contentType: 'application/json' };
