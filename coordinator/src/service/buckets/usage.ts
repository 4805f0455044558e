import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';
import type { Usage } from '@circlet/shared/api/buckets.ts';
import { USAGE_PAGE_BUCKETS, WHOLE_SHARE } from '@circlet/shared/protocol/operator-node/usage.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { CoordinatorPort } from '../port.ts';
import { NOT_READY, Refused } from '../problems.ts';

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
  private running: Promise<unknown> = Promise.resolve();
  private next: Promise<Usage> | undefined;

  constructor(port: Pick<CoordinatorPort, 'usage' | 'cluster'>) {
    this.port = port;
  }

  /**
   * Throws Refused without a topology. One round of requests runs at a time. Callers that arrive meanwhile share the
   * next round, so that each sees the writes that preceded its call.
   */
  read(): Promise<Usage> {
    const begin = (): Promise<Usage> => {
      this.next = undefined;
      return this.collect();
    };
    return (this.next ??= this.running = this.running.then(begin, begin));
  }

  private async collect(mayRepeat = true): Promise<Usage> {
    const { ring } = this.port.cluster;
    if (ring === undefined) throw new Refused(NOT_READY);
    const sums: Sums = new Map();
    const nodes = await Promise.all(ring.topology.members.map(({ name }) => this.addCountsOf(name, sums)));
    // Nodes with a newer topology have sent it in place of their counts.
    if (mayRepeat && this.port.cluster.ring !== ring) return await this.collect(false);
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

  /** Adds nothing unless the node sends all its pages. */
  private async addCountsOf(node: string, sums: Sums): Promise<NodeResult> {
    const pages = [];
    for (let after: string | undefined = ''; after !== undefined;) {
      const page = await this.port.usage({ node, after });
      if (page.kind === 'noResponse' || !page.isKnown) return 'unknown';
      pages.push(page);
      after = page.buckets[USAGE_PAGE_BUCKETS - 1]?.name;
    }
    for (const { buckets, ownedShare } of pages) {
      const share = ownedShare / WHOLE_SHARE;
      for (const { name, keys, bytes } of share === 0 ? [] : buckets) {
        const sum = sums.get(name) ?? NOTHING;
        sums.set(name, { keys: sum.keys + keys * share, bytes: sum.bytes + bytes * share });
      }
    }
    return pages.some(({ isCapped }) => isCapped) ? 'capped' : 'all';
  }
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
