import {
  type AtomicPart,
  drawScramble,
  drawStep,
  SHORT_RECEIPT_MS,
  TURNING_POINTS,
} from '../atomic/draw-atomic.ts';
import { Draw } from '../draw.ts';
import type { AtomicVerb, FaultStep, Shape, TransactionVerb } from '../plan.ts';
import {
  drawInterruption,
  drawOrder,
  drawQueue,
  drawShopKeys,
  QUEUE_MS,
  type Request,
} from './draw-queues.ts';
import { ACCOUNTS, LOCK, NAMES } from './keys.ts';

/** Every seed from this one on has transactions. */
const FIRST_TRANSACTION_SEED = 1_000_000_000;

export function hasTransactions(seed: number): boolean {
  return seed >= FIRST_TRANSACTION_SEED || new Draw(seed ^ 0x9be1a).chance(0.25);
}

interface Mix {
  readonly keys: readonly number[];
  /** Repeating a verb raises its weight. */
  readonly verbs: readonly TransactionVerb[];
  readonly alone: readonly AtomicVerb[];
}

const MIXES: readonly Mix[] = [
  { keys: ACCOUNTS, verbs: ['read', 'transfer', 'transfer'], alone: ['get', 'get', 'edit'] },
  { keys: ACCOUNTS, verbs: ['read', 'read', 'transfer', 'spread', 'close'], alone: ['get', 'edit'] },
  { keys: NAMES, verbs: ['read', 'claim', 'claim', 'free', 'rename'], alone: ['get', 'create', 'delete'] },
  { keys: NAMES, verbs: ['read', 'skew', 'skew', 'write'], alone: ['get', 'put', 'update', 'touch'] },
  { keys: NAMES, verbs: ['acquire', 'renew', 'release', 'fenced', 'fenced', 'fenced'], alone: ['get'] },
];

/**
 * Draws transactions, and operations on their single keys. As in `drawAtomic`, a thin stream meets all of the plan's
 * `faults`, and a few bursts add races. In most bursts, a coordinator also dies or pauses in the middle of a transaction.
 * Queues add groups.
 */
export function drawTransactions(
  draw: Draw,
  shape: Shape,
  busyMs: number,
  faults: readonly FaultStep[],
): AtomicPart {
  const workload = {
    shape,
    verbs: [],
    timeouts: draw.pick([[4_000], [100, 1_000], [300, 1_000, 4_000]]),
    keyed: draw.pick([0, 0.5, 1, 1]),
    sequenced: 0,
    ttls: draw.pick([0, 0.2, 0.8]),
  };
  const drawRequest = ({ keys, verbs, alone }: Mix, atMs: number, aloneShare = 0.35): Request => {
    const { atomicKey, ...step } = drawStep(
      draw,
      { ...workload, ...(keys === ACCOUNTS && { ttls: 0 }) },
      draw.pick(keys),
      atMs,
    );
    if (draw.chance(aloneShare)) {
      const verb = draw.pick(alone);
      return { ...step, atomicKey, verb, retries: verb === 'touch' ? 0 : step.retries };
    }
    const others = keys.filter((key) => key !== atomicKey);
    const atomicKeys = [atomicKey, ...(draw.chance(0.5) ? others : others.toReversed())];
    return { ...step, kind: 'transaction', verb: draw.pick(verbs), atomicKeys, readsBack: draw.chance(0.5) };
  };
  const steps: (Request | FaultStep)[] = Array.from({ length: draw.between(10, 25) }, () =>
    drawRequest(draw.pick(MIXES), draw.share() * busyMs),
  );
  const turningPoints = faults.filter(({ fault }) => TURNING_POINTS.has(fault));
  const drawStart = (forMs: number): number => {
    const isAimed = turningPoints.length > 0 && draw.chance(0.7);
    const aimMs = isAimed
      ? draw.pick(turningPoints).atMs + draw.scale(100, 5_000) - forMs
      : draw.share() * busyMs;
    return Math.max(0, Math.min(aimMs, busyMs - forMs));
  };
  for (let bursts = draw.between(1, 3); bursts > 0; bursts--) {
    const mix = draw.pick(MIXES);
    const forMs = draw.scale(30, 5_000);
    const atMs = drawStart(forMs);
    const burst = Array.from({ length: draw.between(10, 25) }, () =>
      drawRequest(mix, atMs + draw.share() * forMs),
    );
    steps.push(
      ...burst,
      ...burst.flatMap((step) =>
        step.kind === 'transaction' && draw.chance(0.03 * shape.coordinators)
          ? drawInterruption(draw, step)
          : [],
      ),
    );
    for (const step of burst) {
      if (step.kind !== 'transaction' || step.verb === 'read') continue;
      // These arrive while the transaction has its intents.
      const rival = { ...step, via: step.via + 1, retries: 0, readsBack: false };
      const during = () => step.atMs + draw.scale(1, 30);
      steps.push({ ...rival, verb: 'read', atMs: during() });
      if (draw.chance(0.5))
        steps.push({
          ...drawStep(draw, { ...workload, keyed: 0, ttls: 0 }, draw.pick(mix.keys), during()),
          verb: draw.pick(mix.alone),
        });
    }
    if (draw.chance(0.6)) steps.push(drawScramble(draw, atMs, forMs));
    if (!draw.chance(0.1)) continue;
    const pod = `n${draw.between(1, shape.storage)}`;
    steps.push({
      kind: 'fault',
      atMs: atMs + forMs / 2,
      forMs: 0,
      fault: 'rot',
      pod,
      key: draw.pick(mix.keys),
      of: 'rows',
      isAtomic: true,
    });
  }
  const shopKeys = drawShopKeys(draw);
  for (let queues = shopKeys > 0 ? 1 : 2; queues > 0; queues--) {
    const mix = draw.pick(MIXES);
    // The search for an order of these grows quickly with the writes of unknown outcome.
    const length = draw.between(10, 30);
    steps.push(...drawQueue(draw, shape, drawStart(QUEUE_MS), length, (atMs) => drawRequest(mix, atMs, 0.1)));
  }
  if (shopKeys > 0) {
    const length = draw.between(10, 60);
    const drawOne = (atMs: number) => drawOrder(draw, drawStep(draw, workload, 0, atMs), shopKeys, length);
    steps.push(...drawQueue(draw, shape, drawStart(QUEUE_MS), length, drawOne));
  }
  const hasRounds = shape.repair?.reapEveryMs !== undefined;
  return {
    shape: {
      atomicKeys: LOCK + 1,
      hasTransactions: true,
      ...(shopKeys > 0 && { shopKeys }),
      ...(hasRounds && { receiptMs: SHORT_RECEIPT_MS }),
    },
    steps: steps.map((step, id) => (step.kind === 'fault' ? step : { ...step, id })),
  };
}
