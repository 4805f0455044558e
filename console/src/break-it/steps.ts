import { DEMO_CART, DEMO_COUNTERS, type DevCluster } from '@circlet/shared/api/dev.ts';
import { listOf, plural } from '../ui/format.ts';
import type { Experiments } from './experiments.ts';

/** A step first puts the nodes into the states that it needs, so it also works after the free controls. */
export interface Step {
  readonly title: string;
  readonly text: string;
  readonly button: string;
  /** What the step destroys, which the user must confirm. */
  readonly loss?: string;
  /** Whether the cluster has what the step before this one leaves behind. If not, that step runs first. */
  readonly isPrepared?: (cluster: DevCluster) => boolean;
  /** Resolves with what happened. */
  readonly run: (experiments: Experiments) => Promise<string>;
}

const VICTIM = 'storage-1';
const KEYS = plural(DEMO_COUNTERS.length, 'key');

function hintsForVictim({ replicas }: DevCluster): number {
  return replicas
    .flatMap(({ hints }) => hints)
    .reduce((sum, { target, keys }) => sum + (target === VICTIM ? keys : 0), 0);
}

const cartsOf = ({ replicas }: DevCluster) => replicas.flatMap(({ copies }) => copies[DEMO_CART] ?? []);

export const STEPS: readonly Step[] = [
  {
    title: 'Write',
    text: 'Every key has three owners (N = 3). The coordinator sends each write to all three, and answers as soon as two have stored it (W = 2).',
    button: `Write ${KEYS}`,
    run: async (experiments) => {
      await experiments.arrange();
      await experiments.writeCounters();
      return 'Each square below is one copy of a key, and its number counts the writes.';
    },
  },
  {
    title: 'Grow',
    text: 'With three nodes, every node owns every key, so none is left to stand in for another. A fourth node takes over a share of the ring, and is the fallback for the rest.',
    button: 'Join a fourth node',
    run: async (experiments) => {
      await experiments.arrange();
      await experiments.addReplica();
      return 'Each key still has three copies. The node that does not own it is its fallback.';
    },
  },
  {
    title: 'Fail',
    text: 'Writes go on while an owner is down. The fallback stores the missing copy as a hint, which counts towards W. This is a sloppy quorum.',
    button: `Stop ${VICTIM} and write again`,
    isPrepared: ({ replicas, extraReplica }) =>
      replicas.some(({ name, membership }) => name === extraReplica && membership === 'active'),
    run: async (experiments) => {
      await experiments.arrange({ [VICTIM]: 'stopped' });
      await experiments.writeCounters();
      const hints = plural(hintsForVictim(await experiments.look()), 'hint');
      return `Every write succeeded. ${VICTIM} is now stale, and the other nodes hold ${hints} for it.`;
    },
  },
  {
    title: 'Recover',
    text: 'When the owner returns, the fallbacks hand it their hints and then delete them. This is hinted handoff.',
    button: `Start ${VICTIM}`,
    isPrepared: (cluster) => hintsForVictim(cluster) > 0,
    run: async (experiments) => {
      await experiments.arrange();
      await experiments.until('the hints to drain', (cluster) => hintsForVictim(cluster) === 0);
      return `${VICTIM} has caught up, and the hints are gone.`;
    },
  },
  {
    title: 'Split',
    text: 'Two shoppers read a cart that holds tea. One adds milk while an owner is cut off. Then only that owner is reachable, and the other adds eggs with W = 1.',
    button: 'Split the network and write twice',
    run: async (experiments) => {
      await experiments.arrange();
      await experiments.writeConflict(true);
      return 'Both writes succeeded, and the two sides now disagree about the cart.';
    },
  },
  {
    title: 'Heal',
    text: 'Neither write had seen the other, so neither may replace it. When the two sides meet again, they keep both as siblings.',
    button: 'Reconnect and read the cart',
    isPrepared: (cluster) =>
      cartsOf(cluster).some(({ isDiverged, values }) => isDiverged || values.length > 1),
    run: async (experiments) => {
      await experiments.arrange();
      const values = (await experiments.readCart()).map((value) => `“${value}”`);
      return `The read returned ${plural(values.length, 'value')}: ${values.join(' and ')}.`;
    },
  },
  {
    title: 'Merge',
    text: 'Only the application knows how to combine two carts. It writes their union with the context of its read, which replaces both siblings.',
    button: 'Merge the siblings',
    isPrepared: (cluster) => cartsOf(cluster).some(({ values }) => values.length > 1),
    run: async (experiments) => {
      await experiments.arrange();
      return `The cart is “${await experiments.mergeCart()}”. No acknowledged write was lost.`;
    },
  },
  {
    title: 'Tidy up',
    text: 'The fourth node stays a member across restarts until you remove it. It hands its data back before it leaves.',
    button: 'Delete the keys and remove the node',
    loss: `This deletes the guide’s ${KEYS} and its cart, and the files of the fourth node.`,
    run: async (experiments) => {
      await experiments.arrange();
      await experiments.deleteKeys();
      await experiments.removeReplica();
      return 'The cluster has three nodes again.';
    },
  },
];

/** Runs a step, after the earlier steps that it depends on, and returns what happened. */
export async function runStep(index: number, experiments: Experiments): Promise<string> {
  const cluster = await experiments.look();
  const first = STEPS.findLastIndex((step, at) => at <= index && (step.isPrepared?.(cluster) ?? true));
  const earlier = STEPS.slice(first, index);
  for (const step of earlier) await step.run(experiments);
  const outcome = await (STEPS[index] as Step).run(experiments);
  if (earlier.length === 0) return outcome;
  return `This step needs ${listOf(earlier.map(({ title }) => `“${title}”`))}, which ran first. ${outcome}`;
}
