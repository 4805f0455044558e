import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';
import type { Usage } from '@circlet/shared/api/buckets.ts';
import { BUCKET_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import {
  USAGE_PAGE_BUCKETS,
  type UsagePage,
  WHOLE_SHARE,
} from '@circlet/shared/protocol/operator-node/usage.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { CoordinatorPort } from '../port.ts';
import { NOT_READY, Refused } from '../problems.ts';
import { SharedRounds } from './shared-rounds.ts';

type Amount = Usage['buckets'][number]['ordinary'];
/** By the stored name of the bucket. */
type Sums = Map<string, Amount>;

const NOTHING: Amount = { keys: 0, bytes: 0 };

/**
 * Estimates what each bucket holds: it adds up the counts of the nodes that respond, and divides by the number of
 * replicas that they have of the average key. The result is exact if all nodes respond and their replicas agree.
 */
export class UsageReader {
  private readonly port: Pick<CoordinatorPort, 'usage' | 'cluster'>;
  private readonly ofAll = new SharedRounds(() => this.collect((node) => this.allPagesOf(node)));
  /** The stored names of the buckets for the next round of `ofSome`. */
  private readonly wanted = new Set<string>();
  private readonly ofSome = new SharedRounds(() => {
    const names = [...this.wanted];
    this.wanted.clear();
    return this.collect((node) => this.bucketPagesOf(node, names));
  });

  constructor(port: Pick<CoordinatorPort, 'usage' | 'cluster'>) {
    this.port = port;
  }

  /** Throws Refused without a topology. The result has all buckets, or `bucket` and those of simultaneous callers. */
  read(bucket?: string): Promise<Usage> {
    if (bucket === undefined) return this.ofAll.join();
    this.wanted.add(Buffer.from(bucket).toString('latin1'));
    return this.ofSome.join();
  }

  private async collect(pagesOf: (node: string) => Promise<Pages>, mayRepeat = true): Promise<Usage> {
    const { ring } = this.port.cluster;
    if (ring === undefined) throw new Refused(NOT_READY);
    const sums: Sums = new Map();
    const nodes = await Promise.all(
      ring.topology.members.map(async ({ name }) => addCounts(await pagesOf(name), sums)),
    );
    // Nodes with a newer topology have sent it in place of their counts.
    if (mayRepeat && this.port.cluster.ring !== ring) return await this.collect(pagesOf, false);
    const replicas = replicasAmong(ring, nodes, (result) => result !== 'unknown');
    const copies =
      Math.max(
        1,
        replicas.reduce((sum, each) => sum + each, 0),
      ) / ring.vnodes;
    // A majority includes a node that has each acknowledged write, as in a read with the default quorum.
    const majority = majorityOf(ring.owners(0).length);
    const complete =
      this.port.cluster.ring === ring &&
      replicasAmong(ring, nodes, (result) => result === 'all').every((each) => each >= majority);
    return { buckets: bucketsOf(sums, copies), complete };
  }

  private async allPagesOf(node: string): Promise<Pages> {
    const pages = [];
    for (let after: string | undefined = ''; after !== undefined;) {
      const page = await this.port.usage({ node, after });
      if (page.kind === 'noResponse' || !page.isKnown) return undefined;
      pages.push(page);
      after = page.buckets[USAGE_PAGE_BUCKETS - 1]?.name;
    }
    return pages;
  }

  /** A bucket has a count for each kind of key, and no other name sorts between the two. */
  private async bucketPagesOf(node: string, names: readonly string[]): Promise<Pages> {
    const pages = [];
    for (const name of names) {
      const kinds = [name, `${name}\0`];
      const page = await this.port.usage({ node, after: justBefore(name), limit: kinds.length });
      if (page.kind === 'noResponse' || !page.isKnown) return undefined;
      pages.push({ ...page, buckets: page.buckets.filter((count) => kinds.includes(count.name)) });
    }
    return pages;
  }
}

/** Undefined unless the node has sent them all. */
type Pages = readonly UsagePage[] | undefined;

/** No stored name lies between the result and `name`, because UTF-8 has no byte 0xff. */
function justBefore(name: string): string {
  const lower = String.fromCharCode(name.charCodeAt(name.length - 1) - 1);
  return `${name.slice(0, -1)}${lower}\xff`.slice(0, BUCKET_BYTES_MAX);
}

function addCounts(pages: Pages, sums: Sums): NodeResult {
  if (pages === undefined) return 'unknown';
  for (const { buckets, ownedShare } of pages) {
    const share = ownedShare / WHOLE_SHARE;
    for (const { name, keys, bytes } of share === 0 ? [] : buckets) {
      const sum = sums.get(name) ?? NOTHING;
      sums.set(name, { keys: sum.keys + keys * share, bytes: sum.bytes + bytes * share });
    }
  }
  return pages.some(({ isCapped }) => isCapped) ? 'capped' : 'all';
}

type NodeResult = 'all' | 'capped' | 'unknown';

/** Returns, for each vnode, the number of its owners whose result counts. */
function replicasAmong(
  { topology }: Ring,
  results: readonly NodeResult[],
  counts: (result: NodeResult) => boolean,
): number[] {
  return topology.owners.map((owners) => owners.filter((i) => counts(results[i] ?? 'unknown')).length);
}

function bucketsOf(sums: Sums, copies: number): Usage['buckets'] {
  const estimate = (sum: Amount | undefined): Amount =>
    sum === undefined
      ? NOTHING
      : { keys: Math.max(1, Math.round(sum.keys / copies)), bytes: Math.round(sum.bytes / copies) };
  // The stored name of a bucket's atomic keys ends with NUL.
  const names = new Set(Array.from(sums.keys(), (name) => (name.endsWith('\0') ? name.slice(0, -1) : name)));
  return [...names].toSorted().map((name) => ({
    bucket: Buffer.from(name, 'latin1').toString(),
    ordinary: estimate(sums.get(name)),
    atomic: estimate(sums.get(`${name}\0`)),
  }));
}
