import type { LockHolder, Sibling } from '@circlet/client/index.ts';
import {
  holderIn,
  idOfHolder,
  isOutOfTurn,
  LOCK_QUEUE_PREFIX,
  placesIn,
  waitingBehind,
} from '@circlet/shared/atomic/lock-format.ts';
import type { VNode } from 'preact';
import { Link } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { formatTime, plural } from '../ui/format.ts';
import { useLoad } from '../ui/load.ts';
import { Notice } from '../ui/parts.tsx';
import { type KeyName, type KeysAddress, listHref } from './address.ts';

const POLL_MS = 3_000;

/** Explains an atomic key whose value is that of a lock. */
export function LockNotice({
  name: { bucket, key },
  sibling,
}: {
  readonly name: KeyName;
  readonly sibling: Sibling;
}): VNode | null {
  const { circlet } = useSession();
  const { raw } = circlet;
  const holder = holderIn(sibling.value);
  const { data: waiters, error } = useLoad(
    async (signal) => {
      if (holder === undefined) return undefined;
      const [queue] = (await raw.get(bucket, LOCK_QUEUE_PREFIX + key, { atomic: true, signal })).siblings;
      return queue === undefined ? 0 : waitersIn(queue, holder);
    },
    [raw, holder],
    { everyMs: POLL_MS },
  );
  const { data: shown, error: holderError } = useLoad(
    async (signal) =>
      holder === undefined ? undefined : await circlet.atomic(bucket).holder(key, { signal }),
    [circlet, holder],
    { everyMs: POLL_MS },
  );
  if (holder === undefined) return null;
  return (
    <Notice tone="info" title="This key is a lock, and it is held.">
      {error
        ? 'Its queue cannot be read. '
        : waiters !== undefined && `Its queue has ${plural(waiters, 'waiter')}. `}
      {sibling.expiresAt !== undefined &&
        `The lease ends at ${formatTime(sibling.expiresAt)} unless it is renewed. `}
      {holderError ? 'Its holder cannot be read.' : shown && <Holder {...shown} />}
    </Notice>
  );
}

function Holder({ token, value }: LockHolder): VNode {
  return (
    <>
      The holder has the token <code>{`${token}`}</code> and{' '}
      {value === '' ? (
        'no value'
      ) : (
        <>
          the value{' '}
          <code>
            <bdi>{value}</bdi>
          </code>
        </>
      )}
      .
    </>
  );
}

/** Places end by the cluster's clock, which the expiry tells to within a second. */
function waitersIn({ value, expiresAt, ttlSeconds = 0 }: Sibling, holder: string): number {
  const nowMs = expiresAt === undefined ? Date.now() : Date.parse(expiresAt) - ttlSeconds * 1_000;
  const owner = idOfHolder(holder);
  const waiting = waitingBehind(placesIn(value) ?? [], isOutOfTurn(holder) ? undefined : owner, nowMs);
  return waiting.filter(({ id }) => id !== owner).length;
}

/** Accounts for the keys that a bucket counts and its list leaves out. */
export function LockQueues({ address }: { readonly address: KeysAddress }): VNode | null {
  const { raw } = useSession().circlet;
  const { bucket } = address;
  // If listings fail, the list above says why.
  const { data } = useLoad(
    (signal) => raw.keyPage(bucket, { atomic: true, prefix: LOCK_QUEUE_PREFIX, limit: 1, signal }),
    [raw, bucket],
  );
  if (!data?.keys.length) return null;
  return (
    <p class="muted">
      The bucket's count also includes{' '}
      <Link to={listHref(address, LOCK_QUEUE_PREFIX)}>the queues of its locks</Link>.
    </p>
  );
}
