import type { VNode } from 'preact';
import { Link } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { formatBytes, plural } from '../ui/format.ts';
import { type KeysAddress, keysHref, listHref } from './address.ts';
import { partsOf } from './folders.ts';
import { Name } from './names.tsx';
import { whyNoEditor } from './rights.ts';
import { ESTIMATES, useBucketUsage } from './usage.ts';

/** The way from the buckets to the open folder, and the bucket's two kinds of key. */
export function BucketHeader({ address }: { readonly address: KeysAddress }): VNode {
  const { bucket, prefix, folders } = address;
  const refusal = whyNoEditor(useSession(), bucket);
  // The tabs work without their figures, and the list of buckets says why those are missing.
  const usage = useBucketUsage(bucket);
  const parts = partsOf(prefix, folders).slice(0, -1);
  const tab = (atomic: boolean): VNode => {
    const amount = atomic ? usage?.atomic : usage?.ordinary;
    return (
      <Link to={listHref({ ...address, atomic }, '')} isCurrent={atomic === address.atomic}>
        {atomic ? 'Atomic' : 'Ordinary'}{' '}
        {amount !== undefined && amount.keys > 0 && (
          <span
            class="muted"
            title={atomic ? `${ESTIMATES} The queue of a lock counts as a key.` : ESTIMATES}
          >
            ≈ {plural(amount.keys, 'key')}
            <span class="wide-only">, {formatBytes(amount.bytes)}</span>
          </span>
        )}
      </Link>
    );
  };
  return (
    <div class="bucket-header">
      <nav class="crumbs" aria-label="Folders">
        <Link to={keysHref({})}>Buckets</Link>
        <h1>
          <Link to={listHref(address, '')}>
            <Name text={bucket} />
          </Link>
        </h1>
        {parts.map((part, at) => (
          <span key={at}>
            <Link to={listHref(address, parts.slice(0, at + 1).join(''))}>
              <Name text={part} />
            </Link>
          </span>
        ))}
      </nav>
      <div class="row bucket-links">
        {refusal === undefined ? (
          <Link to={keysHref({ ...address, key: '', view: 'new' })}>New key</Link>
        ) : (
          <span class="muted">{refusal}</span>
        )}
        <Link to={keysHref({ ...address, key: '', view: 'connect' })}>Connect</Link>
        <Link to={keysHref({ ...address, key: '', view: 'properties' })}>Properties</Link>
      </div>
      <nav class="kinds" aria-label="Kind of key">
        {tab(false)}
        {tab(true)}
      </nav>
    </div>
  );
}
