import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import { navigate } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { formatCount, plural } from '../ui/format.ts';
import { useLoad } from '../ui/load.ts';
import { Notice } from '../ui/parts.tsx';
import { Empty, Loaded } from '../ui/states.tsx';
import { isSearch, type KeysAddress, keysHref, listHref } from './address.ts';
import { BulkDelete } from './bulk-delete.tsx';
import { DELIMITERS } from './folders.ts';
import { KeyTable } from './key-table.tsx';
import { Live } from './live.tsx';
import { LockQueues } from './lock.tsx';
import { OtherKeys } from './other-kind.tsx';
import { SCAN_KEYS_MAX, searchKeys } from './scan.ts';
import { type Entry, type Listing, listKeys } from './store.ts';

/** The list does not show when the keys in a folder expire. */
const EXPIRY_WAIT_SECONDS_MAX = 60;

interface KeyListProps {
  readonly address: KeysAddress;
  /** The list is read again whenever this changes. */
  readonly writes: number;
  readonly onWritten: () => void;
}

/** One page of the folders and keys that begin with a prefix. */
export function KeyList({ address, writes, onWritten }: KeyListProps): VNode {
  const { circlet, may } = useSession();
  const { bucket, atomic, prefix, cursor, folders, contains, siblings } = address;
  // A search reads too many keys to repeat by itself.
  const searches = isSearch(address);
  const inputs = [circlet, bucket, atomic, prefix, cursor, folders, contains, siblings, writes];
  const load = useLoad(
    (signal) =>
      (searches ? searchKeys : listKeys)(circlet.raw, address, { mayRead: may('read', bucket), signal }),
    inputs,
  );
  const [ticked, setTicked] = useState<readonly Entry[]>([]);
  useLayoutEffect(() => setTicked([]), inputs);
  const entries = load.data?.entries ?? [];
  // A delete never includes an entry that the page no longer shows.
  const selected = entries.filter((entry) => ticked.some(({ key }) => key === entry.key));
  const isPaused = selected.length > 0;
  // A watch does not report that a key has expired.
  useEffect(() => {
    const seconds = Math.min(
      EXPIRY_WAIT_SECONDS_MAX,
      ...entries.map(({ ttlSeconds }) => ttlSeconds ?? Infinity),
    );
    const timer =
      isPaused || searches || !load.data ? undefined : setTimeout(load.refresh, Math.max(1, seconds) * 1000);
    return () => clearTimeout(timer);
  }, [load.data, isPaused]);
  const mayDelete = may('write', bucket);
  return (
    <section class="card key-list" aria-label={atomic ? 'Atomic keys' : 'Keys'}>
      <Search address={address}>
        {load.data && !searches && (
          <Live
            range={{ bucket, atomic, prefix }}
            isPaused={isPaused}
            hasFailed={load.error !== undefined}
            isLarge={cursor !== '' || load.data.next !== undefined}
            refresh={load.refresh}
          />
        )}
      </Search>
      {mayDelete && (
        <BulkDelete
          key={keysHref({ bucket, atomic, prefix, contains, siblings })}
          address={address}
          selected={selected}
          hasKeys={entries.length > 0}
          onDeleted={onWritten}
        />
      )}
      <Loaded load={load} what="the keys">
        {(listing) => (
          <>
            <Doubts listing={listing} />
            {entries.length > 0 && (
              <KeyTable
                address={address}
                entries={entries}
                selected={selected}
                select={mayDelete ? setTicked : undefined}
              />
            )}
            {entries.length === 0 && listing.missing === 0 && (
              <Empty>{searches ? whyNoMatch(listing) : whyEmpty(address)}</Empty>
            )}
          </>
        )}
      </Loaded>
      {load.data && <OtherKeys address={address} />}
      {atomic && prefix === '' && load.data && <LockQueues address={address} />}
      <Pager address={address} next={load.data?.next} />
    </section>
  );
}

function Search({
  address,
  children,
}: {
  readonly address: KeysAddress;
  readonly children: ComponentChildren;
}): VNode {
  const [typed, setTyped] = useState(address.prefix);
  useLayoutEffect(() => setTyped(address.prefix), [address.prefix]);
  const [contains, setContains] = useState(address.contains);
  useLayoutEffect(() => setContains(address.contains), [address.contains]);
  const mayHaveSiblings = useSession().may('read', address.bucket) && !address.atomic;
  const list = (siblings: boolean): void =>
    navigate(keysHref({ ...address, prefix: typed, contains, siblings, cursor: '', key: '', view: '' }));
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    list(address.siblings);
  };
  return (
    <form class="row key-search" role="search" onSubmit={onSubmit}>
      <input
        aria-label="Prefix"
        placeholder="Prefix or key"
        autocapitalize="off"
        value={typed}
        onInput={({ currentTarget }) => setTyped(currentTarget.value)}
      />
      <input
        aria-label="Name contains"
        placeholder="Name contains"
        autocapitalize="off"
        value={contains}
        onInput={({ currentTarget }) => setContains(currentTarget.value)}
      />
      <button type="submit">List</button>
      <button
        type="button"
        disabled={typed === ''}
        onClick={() => navigate(keysHref({ ...address, key: typed }))}
      >
        Open as a key
      </button>
      <select
        aria-label="Folders"
        value={address.folders}
        onChange={({ currentTarget }) =>
          navigate(listHref({ ...address, folders: currentTarget.value }, address.prefix))
        }
      >
        <option value="">Folders by / or :</option>
        {DELIMITERS.map((delimiter) => (
          <option key={delimiter} value={delimiter}>
            Folders by {delimiter}
          </option>
        ))}
        <option value="none">No folders</option>
      </select>
      {mayHaveSiblings && (
        <button type="button" aria-pressed={address.siblings} onClick={() => list(!address.siblings)}>
          With siblings
        </button>
      )}
      {children}
    </form>
  );
}

function Doubts({ listing: { missing, isOfOneReplica } }: { readonly listing: Listing }): VNode | null {
  if (missing > 0)
    return (
      <Notice tone="warn" title="Keys may be missing.">
        Too few owners of {plural(missing, 'vnode')} answered.
      </Notice>
    );
  if (!isOfOneReplica) return null;
  return (
    <Notice tone="warn" title="This list may be stale.">
      Too few owners answered for a quorum, so it shows what one replica of each key knows.
    </Notice>
  );
}

function Pager({
  address,
  next,
}: {
  readonly address: KeysAddress;
  readonly next: string | undefined;
}): VNode | null {
  const { cursor } = address;
  // Cursors only lead forwards, so the way back is remembered. A deep link has none, and returns to the start.
  const [before, setBefore] = useState<ReadonlyMap<string, string>>(new Map());
  const previous = before.get(cursor);
  const forward = (to: string): void => {
    setBefore(new Map(before).set(to, cursor));
    navigate(keysHref({ ...address, cursor: to }));
  };
  if (cursor === '' && next === undefined) return null;
  // `disabled` would take the keyboard focus from a button while its page loads.
  return (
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
  );
}

function whyNoMatch({ next }: Listing): string {
  return next === undefined
    ? 'No key matches.'
    : `None of these ${formatCount(SCAN_KEYS_MAX)} keys matches. "Next" searches further.`;
}

function whyEmpty({ cursor, prefix, atomic }: KeysAddress): string {
  if (cursor !== '') return 'There are no more keys.';
  if (prefix !== '') return 'No key begins with this prefix.';
  return `This bucket has no ${atomic ? 'atomic' : 'ordinary'} keys.`;
}
