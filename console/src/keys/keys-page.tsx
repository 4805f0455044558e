import type { VNode } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { Link, navigate, useRoute } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { useLoad } from '../ui/load.ts';
import { Card, PageHeader } from '../ui/parts.tsx';
import { Empty, Loaded } from '../ui/states.tsx';
import { isUtf8Query, type KeysAddress, keysAddressOf, keysHref } from './address.ts';
import { KeyDetail } from './key-detail.tsx';
import { KeyList } from './key-list.tsx';
import { Name, NotUtf8 } from './names.tsx';
import { NewKey } from './new-key.tsx';
import { Properties } from './properties.tsx';
import './keys.css';

export function KeysPage(): VNode {
  const address = keysAddressOf(useRoute().params);
  return (
    <>
      <PageHeader title="Keys">
        An ordinary key takes writes even while nodes are down, and keeps concurrent ones as siblings. An
        atomic key has exactly one value, and needs a majority of its owners.
      </PageHeader>
      <Search address={address} />
      {!isUtf8Query(location.search) ? (
        <NotUtf8 />
      ) : address.bucket === '' ? (
        <Buckets />
      ) : (
        <Bucket address={address} />
      )}
    </>
  );
}

function Search({ address }: { readonly address: KeysAddress }): VNode {
  const { bucket, prefix, atomic } = address;
  const [typed, setTyped] = useState({ bucket, prefix, atomic });
  useLayoutEffect(() => setTyped({ bucket, prefix, atomic }), [bucket, prefix, atomic]);
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    navigate(keysHref(typed));
  };
  return (
    <form class="row" role="search" onSubmit={onSubmit}>
      <label class="field">
        Bucket
        <input
          autocapitalize="off"
          value={typed.bucket}
          onInput={({ currentTarget }) => setTyped({ ...typed, bucket: currentTarget.value })}
        />
      </label>
      <label class="field">
        Prefix
        <input
          autocapitalize="off"
          value={typed.prefix}
          onInput={({ currentTarget }) => setTyped({ ...typed, prefix: currentTarget.value })}
        />
      </label>
      <label class="field">
        Kind
        <select
          value={typed.atomic ? 'atomic' : 'ordinary'}
          // At once, because the page below creates and edits keys of the kind that the address names.
          onChange={({ currentTarget }) =>
            navigate(keysHref({ ...typed, atomic: currentTarget.value === 'atomic' }))
          }
        >
          <option value="ordinary">Ordinary</option>
          <option value="atomic">Atomic</option>
        </select>
      </label>
      <button type="submit" class="primary">
        List
      </button>
      <button
        type="button"
        disabled={typed.bucket === '' || typed.prefix === ''}
        onClick={() => navigate(keysHref({ ...typed, key: typed.prefix }))}
      >
        Open as a key
      </button>
    </form>
  );
}

function Buckets(): VNode {
  const { circlet, bucketPatterns } = useSession();
  const load = useLoad((signal) => circlet.raw.buckets({ signal }), [circlet]);
  const granted = bucketPatterns.filter((pattern) => !pattern.endsWith('*'));
  return (
    <Card
      title="Buckets"
      hint="Type any bucket's name above. Buckets need not be created, so only those that have properties or that your token names are listed here."
    >
      <Loaded load={load} what="the buckets">
        {(buckets) => {
          const names = [...new Set([...buckets.map(({ bucket }) => bucket), ...granted])].toSorted();
          if (names.length === 0) return <Empty>No bucket has properties yet.</Empty>;
          return (
            <ul class="key-list">
              {names.map((bucket) => (
                <li key={bucket}>
                  <Link to={keysHref({ bucket })}>
                    <Name text={bucket} />
                  </Link>
                </li>
              ))}
            </ul>
          );
        }}
      </Loaded>
    </Card>
  );
}

function Bucket({ address }: { readonly address: KeysAddress }): VNode {
  const { bucket, atomic, key, view } = address;
  const [writes, setWrites] = useState(0);
  const onWritten = (): void => setWrites((count) => count + 1);
  // A draft belongs to one key, so another key gets new components.
  const subject = keysHref({ bucket, atomic, key });
  return (
    <div class="key-browser">
      <KeyList address={address} writes={writes} />
      <div key={subject} class="stack">
        {key !== '' && <KeyDetail name={{ bucket, atomic, key }} onWritten={onWritten} />}
        {key === '' &&
          (view === 'new' ? (
            <NewKey address={address} onWritten={onWritten} />
          ) : (
            <Properties bucket={bucket} />
          ))}
      </div>
    </div>
  );
}
