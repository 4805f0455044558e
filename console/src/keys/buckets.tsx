import type { BucketProperties, BucketUsage } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { useKeptState } from '../shell/kept.ts';
import { Link, navigate } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { formatBytes, formatCount, formatDuration } from '../ui/format.ts';
import { useLoad } from '../ui/load.ts';
import { Card, Notice, Table } from '../ui/parts.tsx';
import { Empty, Failure, Loading } from '../ui/states.tsx';
import { keysHref } from './address.ts';
import { Name } from './names.tsx';
import { ESTIMATES, useUsage } from './usage.ts';

const ROWS_MAX = 200;

/** The buckets that hold data, have properties, or are named by the token. */
export function Buckets(): VNode {
  const { circlet, bucketPatterns } = useSession();
  const [typed, setTyped] = useKeptState('bucket search', '');
  const usage = useUsage();
  const configured = useLoad((signal) => circlet.raw.buckets({ signal }), [circlet]);
  const used = new Map(usage.data?.buckets.map((each) => [each.bucket, each]));
  const properties = new Map(configured.data?.map((each) => [each.bucket, each.properties]));
  const granted = bucketPatterns.filter((pattern) => !pattern.endsWith('*'));
  const names = [...new Set([...used.keys(), ...properties.keys(), ...granted])]
    .filter((name) => name.toLowerCase().includes(typed.toLowerCase()))
    .toSorted();
  const best = names.includes(typed) ? typed : (names[0] ?? typed);
  const open = (event: Event): void => {
    event.preventDefault();
    navigate(bucketHref(best, used.get(best)));
    setTyped('');
  };
  const search = (
    <form class="row" role="search" onSubmit={open}>
      <input
        aria-label="Bucket"
        placeholder="Find or name a bucket"
        autocapitalize="off"
        value={typed}
        onInput={({ currentTarget }) => setTyped(currentTarget.value)}
      />
      <button type="submit" disabled={typed === ''}>
        Open
      </button>
    </form>
  );
  return (
    <Card title="Buckets" hint={ESTIMATES} actions={search}>
      {usage.error && <Failure title="Could not load the counts and sizes." error={usage.error} />}
      {configured.error && (
        <Failure title="Could not load the properties." error={configured.error} retry={configured.reload} />
      )}
      {usage.data?.complete === false && (
        <Notice tone="warn" title="Buckets may be missing, and the counts too high or too low.">
          Some nodes have not reported theirs.
        </Notice>
      )}
      {usage.data === undefined && usage.error === undefined ? (
        <Loading what="the buckets" />
      ) : names.length === 0 ? (
        <Empty>
          {typed === '' ? 'No bucket is known to hold data.' : 'No known bucket has such a name.'} A bucket
          need not be created: open any name, and write its first key.
        </Empty>
      ) : (
        <Table label="Buckets">
          <thead>
            <tr>
              <th>Bucket</th>
              <th class="num">Ordinary keys</th>
              <th class="num">Atomic keys</th>
              <th class="wide-only summary">Properties</th>
            </tr>
          </thead>
          <tbody class="buckets">
            {names.slice(0, ROWS_MAX).map((bucket) => (
              <Row
                key={bucket}
                bucket={bucket}
                usage={used.get(bucket)}
                properties={properties.get(bucket)}
              />
            ))}
          </tbody>
        </Table>
      )}
      {typed !== '' && best !== typed && (
        <p class="muted">
          Or open the bucket{' '}
          <Link to={keysHref({ bucket: typed })}>
            <Name text={typed} />
          </Link>
          , which is not known to hold data.
        </p>
      )}
      {names.length > ROWS_MAX && (
        <p class="muted">Type a part of a name to find the other {formatCount(names.length - ROWS_MAX)}.</p>
      )}
    </Card>
  );
}

/** A bucket that has only atomic keys opens with those. */
function bucketHref(bucket: string, usage: BucketUsage | undefined): string {
  return keysHref({ bucket, atomic: usage?.ordinary.keys === 0 && usage.atomic.keys > 0 });
}

interface RowProps {
  readonly bucket: string;
  readonly usage: BucketUsage | undefined;
  readonly properties: BucketProperties | undefined;
}

function Row({ bucket, usage, properties = {} }: RowProps): VNode {
  const { ttlSeconds, valueBytes, ...others } = properties;
  const summary = [
    ...Object.entries(others).map(([name, value]) => `${name} ${String(value)}`),
    ...(ttlSeconds === undefined ? [] : [`TTL ${formatDuration(ttlSeconds * 1000)}`]),
    ...(valueBytes === undefined ? [] : [`values up to ${formatBytes(valueBytes)}`]),
  ];
  return (
    <tr>
      <th scope="row">
        <Link to={bucketHref(bucket, usage)}>
          <Name text={bucket} />
        </Link>
      </th>
      {[usage?.ordinary, usage?.atomic].map((amount, at) => (
        <td key={at} class="num">
          {amount === undefined || amount.keys === 0 ? (
            <span class="muted">–</span>
          ) : (
            <>
              {formatCount(amount.keys)} <span class="muted size">{formatBytes(amount.bytes)}</span>
            </>
          )}
        </td>
      ))}
      <td class="wide-only summary muted">{summary.join(' · ')}</td>
    </tr>
  );
}
