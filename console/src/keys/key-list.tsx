import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { Link, navigate } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { plural } from '../ui/format.ts';
import { useLoad } from '../ui/load.ts';
import { Card, Notice } from '../ui/parts.tsx';
import { Empty, Loaded } from '../ui/states.tsx';
import { type KeysAddress, keysHref } from './address.ts';
import { Name } from './names.tsx';
import { type Listing, listKeys } from './store.ts';

interface KeyListProps {
  readonly address: KeysAddress;
  /** The list is read again whenever this changes. */
  readonly writes: number;
}

/** One page of the keys that begin with a prefix. */
export function KeyList({ address, writes }: KeyListProps): VNode {
  const { circlet, may } = useSession();
  const { bucket, atomic, prefix, cursor } = address;
  const load = useLoad(
    (signal) => listKeys(circlet.raw, address, signal),
    [circlet, bucket, atomic, prefix, cursor, writes],
  );
  // Cursors only lead forwards, so the way back is remembered. A deep link has none, and returns to the start.
  const [before, setBefore] = useState<ReadonlyMap<string, string>>(new Map());
  const previous = before.get(cursor);
  const next = load.data?.next;
  const forward = (to: string): void => {
    setBefore(new Map(before).set(to, cursor));
    navigate(keysHref({ ...address, cursor: to }));
  };
  return (
    <Card
      title={atomic ? 'Atomic keys' : 'Keys'}
      actions={
        <>
          <Link to={keysHref({ ...address, key: '', view: '' })}>Properties</Link>
          {may('write', bucket) && <Link to={keysHref({ ...address, key: '', view: 'new' })}>New key</Link>}
        </>
      }
    >
      <Loaded load={load} what="the keys">
        {(listing) => <Keys address={address} listing={listing} />}
      </Loaded>
      {(cursor !== '' || next !== undefined) && (
        // `disabled` would take the keyboard focus from a button while its page loads.
        <nav class="row pager" aria-label="Pages of keys">
          <button
            type="button"
            class="small"
            aria-disabled={cursor === ''}
            onClick={() => navigate(keysHref({ ...address, cursor: previous ?? '' }))}
          >
            {cursor !== '' && previous === undefined ? 'First page' : 'Previous'}
          </button>
          <button
            type="button"
            class="small"
            aria-disabled={next === undefined}
            onClick={() => next && forward(next)}
          >
            Next
          </button>
        </nav>
      )}
    </Card>
  );
}

function Keys({ address, listing }: { readonly address: KeysAddress; readonly listing: Listing }): VNode {
  const { keys, missing } = listing;
  return (
    <>
      {missing > 0 && (
        <Notice tone="warn" title="Keys may be missing.">
          Too few owners of {plural(missing, 'vnode')} answered.
        </Notice>
      )}
      {keys.length === 0 && missing === 0 && <Empty>{whyEmpty(address)}</Empty>}
      {keys.length > 0 && (
        <ul class="key-list">
          {keys.map((key) => (
            <li key={key}>
              <Link to={keysHref({ ...address, key, view: '' })} isCurrent={key === address.key}>
                <Name text={key} />
              </Link>
            </li>
          ))}
        </ul>
      )}
    </>
  );
}

function whyEmpty({ cursor, prefix, atomic }: KeysAddress): string {
  if (cursor !== '') return 'There are no more keys.';
  if (prefix !== '') return 'No key begins with this prefix.';
  return `This bucket has no ${atomic ? 'atomic' : 'ordinary'} keys.`;
}
