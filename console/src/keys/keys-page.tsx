import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { Link, useRoute } from '../shell/router.tsx';
import { PageHeader } from '../ui/parts.tsx';
import { isUtf8Query, type KeysAddress, keysAddressOf, keysHref } from './address.ts';
import { BucketHeader } from './bucket-header.tsx';
import { Buckets } from './buckets.tsx';
import { Connect } from './connect.tsx';
import { KeyDetail } from './key-detail.tsx';
import { KeyList } from './key-list.tsx';
import { NotUtf8 } from './names.tsx';
import { NewKey } from './new-key.tsx';
import { Properties } from './properties.tsx';
import './keys.css';

export function KeysPage(): VNode {
  const address = keysAddressOf(useRoute().params);
  const isValid = isUtf8Query(location.search);
  if (isValid && address.bucket !== '') return <Bucket address={address} />;
  return (
    <>
      <PageHeader title="Keys">
        An ordinary key takes writes even while nodes are down, and keeps concurrent ones as siblings. An
        atomic key has exactly one value, and needs a majority of its owners.
      </PageHeader>
      {isValid ? <Buckets /> : <NotUtf8 />}
      {isValid && <Connect space={{ bucket: 'demo', atomic: true }} />}
    </>
  );
}

function Bucket({ address }: { readonly address: KeysAddress }): VNode {
  const { bucket, atomic, key, view } = address;
  const [writes, setWrites] = useState(0);
  const onWritten = (): void => setWrites((count) => count + 1);
  const detail =
    key !== '' ? (
      <KeyDetail name={{ bucket, atomic, key }} onWritten={onWritten} />
    ) : view === 'new' ? (
      <NewKey address={address} onWritten={onWritten} />
    ) : view === 'connect' ? (
      <Connect space={address} />
    ) : (
      view === 'properties' && <Properties address={address} />
    );
  // A draft belongs to one key, so another key gets new components.
  return (
    <div class={detail ? 'key-browser has-detail' : 'key-browser'}>
      <BucketHeader address={address} />
      <KeyList address={address} writes={writes} onWritten={onWritten} />
      {detail && (
        <div key={keysHref({ bucket, atomic, key })} class="stack">
          <Link to={keysHref({ ...address, key: '', view: '' })} class="to-list">
            ‹ Back to the list
          </Link>
          {detail}
        </div>
      )}
    </div>
  );
}
