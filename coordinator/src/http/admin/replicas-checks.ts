import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { BucketReader } from '../../service/buckets/buckets.ts';
import type { AdminPort } from '../../service/port.ts';
import { ringOf } from '../cluster/cluster.ts';
import { membersNotAlive } from '../cluster/change-status.ts';

export type Checked = { readonly refusal: string } | { readonly warnings: readonly string[] };

/** Checks what the member that plans a change of N cannot know: the releases, and the buckets' quorums. */
export async function checkReplicas(port: AdminPort, buckets: BucketReader, to: number): Promise<Checked> {
  const ring = ringOf(port.cluster);
  const refusal = await releaseRefusal(port, ring);
  if (refusal !== undefined) return { refusal };
  const { members, replicas: from } = ring.topology;
  // Such a cluster can neither read nor store properties.
  const entries = members.length < majorityOf(from) ? [] : await buckets.readAll();
  const numbers = entries.flatMap(({ bucket, properties }) =>
    ['r', 'w', 'pr', 'pw'].flatMap((name) => {
      const count = properties[name];
      return typeof count === 'number'
        ? [{ count, text: `${JSON.stringify(bucket)} (${name}=${count})` }]
        : [];
    }),
  );
  const tooHigh = numbers.filter(({ count }) => count > to).map(({ text }) => text);
  if (tooHigh.length > 0)
    return {
      refusal: `these buckets need more replicas than ${to}: ${listed(tooHigh)}. Lower their quorums, or set them to quorum or all`,
    };
  const outgrown = numbers
    .filter(({ count }) => count >= majorityOf(from) && count < majorityOf(to))
    .map(({ text }) => text);
  const warnings = [];
  if (outgrown.length > 0)
    warnings.push(
      `These buckets' quorums will no longer be a majority, so their reads can miss writes: ${listed(outgrown)}. Set them to quorum first.`,
    );
  if (to === 1) warnings.push('With one replica, a lost disk loses its keys.');
  if (to <= 2 && from > 2)
    warnings.push(`With N=${to}, an atomic key is unavailable whenever one of its nodes is down.`);
  return { warnings };
}

/** A process of an earlier release cannot decode the topologies that change N, and would stop serving. */
async function releaseRefusal(port: AdminPort, ring: Ring): Promise<string | undefined> {
  const { members } = ring.topology;
  const down = membersNotAlive(port.cluster, ring, members);
  if (down.length > 0) return `every member must be up, and these are not: ${listed(down)}`;
  const earlierMembers = [];
  const earlierCoordinators = new Set<string>();
  for (let first = 0; first < members.length; first += AT_ONCE) {
    const names = members.slice(first, first + AT_ONCE).map(({ name }) => name);
    const responses = await Promise.all(names.map(async (name) => ({ name, ...(await port.release(name)) })));
    for (const response of responses) {
      if (response.kind === 'release')
        for (const name of response.earlierCoordinators) earlierCoordinators.add(name);
      else if (response.why === 'silent') earlierMembers.push(response.name);
      else return `${response.name} could not be asked for its release: try again in a few seconds`;
    }
    // Each such member costs a timeout.
    if (earlierMembers.length > 0)
      return `these members run an earlier release, or did not respond: ${listed(earlierMembers)}. Upgrade them first`;
  }
  if (earlierCoordinators.size === 0) return undefined;
  return `these coordinators run an earlier release: ${listed([...earlierCoordinators].toSorted())}. Upgrade them first`;
}

function listed(items: readonly string[]): string {
  const more = items.length - LISTED_MAX;
  return items.slice(0, LISTED_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '');
}

/** Half of the requests to nodes that a coordinator allows its operators. */
const AT_ONCE = 8;
const LISTED_MAX = 10;
