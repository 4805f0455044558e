import { RECEIPT_MS } from '@circlet/shared/atomic/receipts.ts';
import type { Draw } from '../draw.ts';
import type { AtomicStep, AtomicVerb, FaultStep, Shape, PlannedTransaction } from '../plan.ts';

export interface AtomicPart {
  readonly shape: Pick<Shape, 'atomicKeys' | 'hasTransactions' | 'shopKeys' | 'receiptMs'>;
  readonly steps: readonly (AtomicStep | PlannedTransaction | FaultStep)[];
}

/** The workloads for one key. Repeating a verb raises its weight. */
const MIXES: readonly (readonly AtomicVerb[])[] = [
  // A register.
  ['get', 'get', 'put', 'swap', 'update', 'replace', 'create', 'delete'],
  // A lock.
  ['get', 'get', 'create', 'create', 'release', 'swap'],
  // A counter, and a stock.
  ['get', 'increment'],
  ['get', 'take', 'take', 'increment'],
  // A document with a counter, a set and a field.
  ['get', 'get', 'edit', 'edit', 'edit'],
  ['get', 'get', 'edit', 'edit', 'put', 'update', 'delete', 'increment', 'take'],
];

const TOUCHED: readonly AtomicVerb[] = [
  'get',
  'get',
  'get',
  'touch',
  'touch',
  'renew',
  'rewrite',
  'hit',
  'put',
  'delete',
];

/** The faults that change who may vote. Bursts gather around them. */
export const TURNING_POINTS: ReadonlySet<FaultStep['fault']> = new Set([
  'wipe',
  'change',
  'resize',
  'flipLog',
  'drain',
]);

/** About how long a change of N takes if nothing delays it. */
const WAVE_MS = 3_000;

/** Longer than any fault of a seed with reap rounds delays a retry. */
export const SHORT_RECEIPT_MS = 90_000;

interface Workload {
  readonly shape: Shape;
  readonly verbs: readonly (readonly AtomicVerb[])[];
  readonly timeouts: readonly number[];
  readonly keyed: number;
  readonly sequenced: number;
  readonly ttls: number;
}

/**
 * Draws the atomic keys of a seed, if it has any. A thin stream of operations meets all of the plan's
 * `faults`. Paxos fails only when requests race, so a few short bursts on one key add that, most of them
 * under a `scramble`.
 */
export function drawAtomic(
  draw: Draw,
  shape: Shape,
  busyMs: number,
  faults: readonly FaultStep[],
): AtomicPart | undefined {
  if (!draw.chance(0.7)) return undefined;
  const keys = draw.between(1, 3);
  const workload = {
    shape,
    verbs: Array.from({ length: keys }, () => draw.pick(MIXES)),
    timeouts: draw.pick([[1_000], [100, 300, 1_000], [300, 1_000, 4_000]]),
    keyed: draw.pick([0, 0.5, 1]),
    sequenced: draw.pick([0, 0.5, 1]),
    ttls: draw.pick([0, 0, 0.2, 0.8]),
  };
  const anyKey = () => draw.between(0, keys - 1);
  const steps: (Omit<AtomicStep, 'id'> | FaultStep)[] = Array.from({ length: draw.between(15, 40) }, () =>
    drawStep(draw, workload, anyKey(), draw.share() * busyMs),
  );
  const turningPoints = faults.filter(({ fault }) => TURNING_POINTS.has(fault));
  for (let bursts = draw.between(1, 4); bursts > 0; bursts--) {
    const key = anyKey();
    const forMs = draw.scale(1_000, 5_000);
    const turn = turningPoints.length > 0 && draw.chance(0.7) ? draw.pick(turningPoints) : undefined;
    const turnMs = turn?.fault === 'resize' ? WAVE_MS : (turn?.forMs ?? busyMs);
    const aimMs = (turn?.atMs ?? 0) + draw.share() * turnMs;
    const atMs = Math.max(0, Math.min(aimMs, busyMs - forMs));
    const within = () => atMs + draw.share() * forMs;
    // A move of so few keys takes only moments, unless it waits for a node.
    for (let count = turn?.fault === 'change' || turn?.fault === 'resize' ? 10 : 0; count > 0; count--)
      steps.push(drawStep(draw, workload, anyKey(), Math.min(aimMs + draw.scale(60, 2_000), busyMs)));
    for (let count = draw.between(15, 40); count > 0; count--)
      steps.push(drawStep(draw, workload, key, within()));
    if (draw.chance(0.85)) steps.push(drawScramble(draw, atMs, forMs));
    if (!draw.chance(0.15)) continue;
    const pod = `n${draw.between(1, shape.storage)}`;
    steps.push({
      kind: 'fault',
      atMs: within(),
      forMs: 0,
      fault: 'rot',
      pod,
      key,
      of: 'rows',
      isAtomic: true,
    });
  }
  const hasRounds = shape.repair?.reapEveryMs !== undefined;
  if (hasRounds) steps.push(...drawReapedKey(draw, workload, keys, busyMs));
  return {
    shape: hasRounds ? { atomicKeys: keys + 1, receiptMs: SHORT_RECEIPT_MS } : { atomicKeys: keys },
    steps: steps.map((step, id) => (step.kind === 'atomic' ? { ...step, id } : step)),
  };
}

/** Adds a key whose expiry changes apart from its value. Its bursts share the scrambles of the other keys. */
export function withTouchedKey(
  draw: Draw,
  shape: Shape,
  busyMs: number,
  part: AtomicPart | undefined,
): AtomicPart | undefined {
  if (part === undefined || !draw.chance(0.5)) return part;
  const key = part.shape.atomicKeys ?? 0;
  const workload = { shape, verbs: [], timeouts: [300, 1_000, 4_000], keyed: 0.5, sequenced: 0.5, ttls: 0.8 };
  const scrambles = part.steps.flatMap((step) =>
    step.kind === 'fault' && step.fault === 'scramble' ? [step] : [],
  );
  const times = [{ atMs: 0, forMs: busyMs }, ...scrambles].flatMap(({ atMs, forMs }) =>
    Array.from({ length: draw.between(10, 20) }, () => atMs + draw.share() * forMs),
  );
  const steps = times.map((atMs, i) => {
    const verb = draw.pick(TOUCHED);
    const step = { ...drawStep(draw, workload, key, atMs), id: part.steps.length + i, verb };
    // The HTTP API gives a touch no identity, so a client's retry of one is another operation.
    return verb === 'touch' || verb === 'renew' ? { ...step, retries: 0 } : step;
  });
  return { shape: { ...part.shape, atomicKeys: key + 1 }, steps: [...part.steps, ...steps] };
}

/**
 * Gives half of the retried writes of some seeds a short receipt, which their copy only just meets. As the manual
 * asks, the receipt also outlasts the longest delay of an attempt, which here is a frozen coordinator's.
 */
export function withShortReceipts(
  draw: Draw,
  part: AtomicPart | undefined,
  faults: readonly FaultStep[],
): AtomicPart | undefined {
  const delays = faults.filter((step) => step.fault === 'freeze' && !step.pod.startsWith('n'));
  const arrivalMs = Math.ceil(delays.reduce((sum, { forMs }) => sum + forMs, 0));
  if (part === undefined || !draw.chance(0.5) || arrivalMs > (part.shape.receiptMs ?? RECEIPT_MS) / 2)
    return part;
  const steps = part.steps.map((step) =>
    step.kind === 'atomic' && step.retries > 0 && draw.chance(0.5)
      ? { ...step, arrivalMs, retryForMs: 1_000 * Math.ceil(((step.repeatMs ?? 1) + arrivalMs) / 1_000) }
      : step,
  );
  return { ...part, steps };
}

/** Draws a key that is deleted early and created again late, so that it can be reaped in between. */
function drawReapedKey(
  draw: Draw,
  workload: Workload,
  key: number,
  busyMs: number,
): Omit<AtomicStep, 'id'>[] {
  const early = (['put', 'swap', 'delete', 'delete'] as const).map((verb, i) => ({ verb, atMs: 1_000 * i }));
  const late = (['get', 'create', 'get', 'put'] as const).map((verb, i) => ({
    verb,
    atMs: busyMs - 3_000 * (4 - i),
  }));
  return [...early, ...late].map(({ verb, atMs }) => ({ ...drawStep(draw, workload, key, atMs), verb }));
}

export function drawScramble(draw: Draw, atMs: number, forMs: number): FaultStep {
  return {
    kind: 'fault',
    atMs,
    forMs,
    fault: 'scramble',
    seed: draw.between(1, 2 ** 30),
    everyMs: draw.scale(100, 1_500),
    share: draw.pick([0.2, 0.35, 0.5]),
  };
}

export function drawStep(
  draw: Draw,
  workload: Workload,
  atomicKey: number,
  atMs: number,
): Omit<AtomicStep, 'id'> {
  const { shape } = workload;
  const isKeyed = draw.chance(workload.keyed);
  return {
    kind: 'atomic',
    atMs,
    writer: draw.between(0, 3),
    atomicKey,
    via: draw.between(0, shape.coordinators - 1),
    verb: draw.pick(workload.verbs[atomicKey] ?? (['get'] as const)),
    timeoutMs: draw.pick(workload.timeouts),
    retries: isKeyed ? draw.between(1, 3) : 0,
    ...(isKeyed && draw.chance(workload.sequenced) && { isSequenced: true }),
    ...(isKeyed && draw.chance(0.25) && { repeatMs: draw.scale(0.5, 10_000) }),
    ...(draw.chance(workload.ttls) && { ttlSeconds: Math.ceil(draw.scale(0.5, 30)) }),
  };
}
