import { unreachable } from '@circlet/shared/assert.ts';
import type { MessageKind } from '@circlet/shared/protocol/message.ts';
import { DAY_MS } from '../world/world.ts';
import type { Draw } from './draw.ts';
import type { Fault, FaultStep, Network, Shape } from './plan.ts';

/** `scramble` and `drop` are drawn with the operations that they disturb, and `resize` in `draw-resizes.ts`. */
type FaultName = Exclude<Fault['fault'], 'scramble' | 'drop' | 'resize'>;

/** For each fault: its highest rate, its longest duration, and the probability that a seed includes it. */
const FAULTS: Record<FaultName, { perMinute: number; forMs: number; has: number }> = {
  crash: { perMinute: 12, forMs: 30_000, has: 0.5 },
  crashInTurn: { perMinute: 12, forMs: 10_000, has: 0.5 },
  stop: { perMinute: 6, forMs: 30_000, has: 0.3 },
  freeze: { perMinute: 12, forMs: 40_000, has: 0.4 },
  slow: { perMinute: 6, forMs: 30_000, has: 0.35 },
  partition: { perMinute: 15, forMs: 60_000, has: 0.6 },
  clog: { perMinute: 12, forMs: 40_000, has: 0.35 },
  unplug: { perMinute: 6, forMs: 20_000, has: 0.3 },
  busFreeze: { perMinute: 4, forMs: 8_000, has: 0.2 },
  busDeath: { perMinute: 2, forMs: 5_000, has: 0.2 },
  storm: { perMinute: 4, forMs: 30_000, has: 0.4 },
  replay: { perMinute: 6, forMs: 0, has: 0.5 },
  diskFull: { perMinute: 4, forMs: 40_000, has: 0.2 },
  writeError: { perMinute: 6, forMs: 10_000, has: 0.3 },
  wipe: { perMinute: 2, forMs: 20_000, has: 0.35 },
  restore: { perMinute: 2, forMs: 20_000, has: 0.3 },
  rot: { perMinute: 8, forMs: 0, has: 0.3 },
  flipRow: { perMinute: 3, forMs: 10_000, has: 0.2 },
  flipLog: { perMinute: 3, forMs: 10_000, has: 0.2 },
  clockStep: { perMinute: 6, forMs: 0, has: 0.3 },
  change: { perMinute: 12, forMs: 0, has: 0.6 },
  drain: { perMinute: 1, forMs: 60_000, has: 0.15 },
};

/**
 * A family of seeds. Most seeds mix all kinds of faults; the other themes focus on a situation that a mix
 * would rarely produce.
 */
export interface Theme {
  readonly faults: (draw: Draw, shape: Shape, busyMs: number) => FaultStep[];
  /** Overrides the duration and the request rate. */
  readonly pace?: (draw: Draw) => {
    readonly busyMs: number;
    readonly perSecond: number;
    readonly timeouts?: readonly number[];
    readonly retries?: number;
  };
  readonly shape?: (draw: Draw) => Partial<Shape>;
  readonly network?: (draw: Draw) => Partial<Network>;
}

export function themeAt(share: number): Theme {
  if (share < 0.1) return CORRUPTION;
  if (share < 0.18) return MOVES;
  return share < 0.28 ? REAPING : { faults: drawFaults };
}

const LONG_MS = 200_000;

const CERTAIN = ['crash', 'freeze', 'partition', 'stop'] as const;

/**
 * Some seeds have only a few long outages, in which the remaining pods must serve every request that they
 * suffice for.
 */
const OUTAGES: readonly FaultName[] = ['crash', 'stop'];

function drawFaults(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  if (draw.chance(0.08)) return drawOutages(draw, shape, busyMs);
  if (draw.chance(0.03)) return drawChanges(draw, shape, busyMs);
  const names = Object.keys(FAULTS) as FaultName[];
  // Some seeds have nearly every kind of fault. Others have one or two, and stay calm long enough to check
  // availability.
  const density = draw.pick([0.1, 0.4, 1, 1.3]);
  // In long runs, some outages last for minutes.
  const isLong = busyMs > LONG_MS;
  const durationFactor = draw.pick(isLong ? [1, 5, 20] : [1, 1, 1, 5]);
  const chosen = names.filter((name) => draw.chance(FAULTS[name].has * density));
  // Every seed needs a fault that is certain to take effect.
  const kinds = chosen.some((name) => CERTAIN.some((one) => one === name))
    ? chosen
    : [...chosen, draw.pick(CERTAIN)];
  // A run of hours gets no more faults than one of minutes, and fewer if they are long, so that some requests
  // succeed.
  const minutes = Math.min(busyMs / 60_000, 10) / (isLong ? durationFactor : 1);
  const steps = kinds.flatMap((name) => {
    const { perMinute, forMs } = FAULTS[name];
    const times = Math.max(1, Math.round(draw.scale(0.1, 1) * perMinute * minutes * draw.share() * 2));
    const lasts = draw.scale(0.05, 1);
    // A drain needs time: a pod that is killed before it has handed off its data has not left.
    const leastMs = name === 'drain' ? 15_000 : 20;
    return Array.from({ length: times }, () => {
      const atMs = draw.share() * busyMs;
      return {
        kind: 'fault' as const,
        atMs,
        // A fault that lasted for the whole run would hide everything else.
        forMs:
          forMs === 0
            ? 0
            : Math.min(0.4 * busyMs, draw.scale(leastMs, leastMs + forMs * lasts * durationFactor)),
        ...drawFault(draw, shape, name, busyMs),
      };
    });
  });
  return steps;
}

const podsOf = ({ storage }: Shape) => Array.from({ length: storage }, (_, i) => `n${i + 1}`);
const coordinatorsOf = ({ coordinators }: Shape) => ['p', 'q', 'r'].slice(0, coordinators);

/** Returns whether the fault takes effect in any state of the cluster. */
const isCertain = ({ fault }: FaultStep) => fault === 'unplug' || CERTAIN.some((one) => one === fault);

/**
 * Redirects the faults to member n1 if all the certain ones hit only spares, where they would have no effect.
 */
export function avoidSparesOnly(steps: readonly FaultStep[], shape: Shape): readonly FaultStep[] {
  const spares = podsOf(shape).slice(shape.storage - shape.spares);
  const needed = (pods: readonly string[]) => pods.filter((pod) => !spares.includes(pod));
  const hitsOnlySpares = (faultStep: FaultStep) => {
    if (faultStep.fault !== 'partition') return 'pod' in faultStep && spares.includes(faultStep.pod);
    const right = needed(faultStep.right);
    return needed(faultStep.left).every((pod) => right.every((other) => other === pod));
  };
  const certain = steps.filter(isCertain);
  if (certain.length === 0 || !certain.every(hitsOnlySpares)) return steps;
  const others = needed([...podsOf(shape), ...coordinatorsOf(shape)]).filter((pod) => pod !== 'n1');
  return steps.map((faultStep) => {
    if (!isCertain(faultStep)) return faultStep;
    return faultStep.fault === 'partition'
      ? { ...faultStep, left: ['n1'], right: others }
      : { ...faultStep, pod: 'n1' };
  });
}

/** Draws only topology changes. The first changes a weight, which is always possible. */
function drawChanges(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  const storage = podsOf(shape);
  const first = { fault: 'change', verb: 'weight', names: ['n1'], weight: 2, pod: 'n1' } as const;
  const times = draw.between(2, 8);
  return Array.from({ length: times }, (_, i) =>
    step(((i + draw.share()) * busyMs) / times, 0, i === 0 ? first : drawChange(draw, shape, storage)),
  );
}

function drawOutages(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  const times = draw.between(1, 3);
  return Array.from({ length: times }, (_, i) => ({
    kind: 'fault' as const,
    atMs: (busyMs * (i + 0.1 * draw.share())) / times,
    forMs: (busyMs * draw.scale(0.3, 0.9)) / times,
    ...drawFault(draw, shape, draw.pick(OUTAGES), busyMs),
  }));
}

/**
 * Corruption, in runs that outlast the two minutes that read repair needs to make a corrupt row authoritative
 * again.
 */
const CORRUPTION: Theme = {
  faults: drawCorruption,
  pace: (draw) => ({ busyMs: draw.scale(180_000, 500_000), perSecond: draw.scale(0.2, 1) }),
};

/**
 * Reap rounds. They are more than a minute apart and need all members, so retries are quick, clocks agree and
 * faults are few.
 */
const REAPING: Theme = {
  faults: drawReaping,
  pace: (draw) => ({
    busyMs: draw.scale(200_000, 600_000),
    perSecond: draw.scale(0.3, 3),
    timeouts: [300, 1_000, 4_000],
    retries: 0.8,
  }),
  shape: (draw) => ({
    // Reap rounds use wall clocks, and wait while those are too far apart.
    wallSkewMs: draw.chance(0.9) ? draw.scale(1, 3_000) : draw.scale(3_000, 90 * DAY_MS),
    repair: {
      everyMs: draw.pick([1_000, 3_000, 8_000]),
      bytesPerSecond: 8_000_000,
      scrubRowsPerSecond: 100,
      reapEveryMs: draw.scale(80_000, 150_000),
    },
  }),
  // Frame loss makes owners differ at the start of some rounds.
  network: (draw) => ({ loss: draw.pick([0, 0.02, 0.1]) }),
};

/**
 * Draws a few faults. Half of the seeds also bring back an early disk or backup, with data that has been
 * reaped since.
 */
function drawReaping(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  const often = ['crash', 'stop', 'freeze', 'partition', 'replay', 'restore', 'wipe', 'change'] as const;
  const seldom = ['crashInTurn', 'writeError', 'diskFull', 'rot', 'flipRow', 'drain', 'clockStep'] as const;
  const names: readonly FaultName[] = draw.chance(0.5) ? often : [...often, ...seldom];
  const steps = Array.from({ length: draw.between(2, 10) }, (_, i) => {
    // The first fault is certain to take effect.
    const name = i === 0 ? draw.pick(CERTAIN) : draw.pick(names);
    return step(draw.share() * busyMs, draw.scale(20, 20_000), drawFault(draw, shape, name, busyMs));
  });
  if (draw.chance(0.5)) return steps;
  const atMs = (0.5 + 0.5 * draw.share()) * busyMs;
  const pod = `n${draw.between(1, shape.storage - shape.spares)}`;
  const ageMs = atMs * draw.scale(0.5, 1);
  const old = draw.pick([
    { fault: 'restore', pod, ageMs },
    { fault: 'wipe', pod, refillMs: 0, backupAgeMs: ageMs },
  ] as const);
  return [...steps, step(atMs, draw.scale(20, 20_000), old)];
}

/**
 * In some seeds with reap rounds, makes an owner miss writes briefly and then partitions it from the hint
 * holders for minutes. All of them can reach the first member, which starts the rounds, so only the hints
 * block a round.
 */
export function strandedHints(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  const others = podsOf(shape).slice(1, shape.storage - shape.spares);
  if (shape.repair?.reapEveryMs === undefined || others.length < shape.replicas || draw.chance(0.75))
    return [];
  const owner = draw.pick(others);
  const atMs = 0.1 * draw.share() * busyMs;
  const partitionFrom = (left: readonly string[]): Fault => ({
    fault: 'partition',
    left,
    right: [owner],
    oneWay: false,
  });
  return [
    step(atMs, 10_000, partitionFrom(coordinatorsOf(shape))),
    step(atMs, 0.7 * busyMs, partitionFrom(others.filter((pod) => pod !== owner))),
  ];
}

/** Kills nodes between a commit and its sync, a window that other crashes rarely hit. */
export function crashesInSync(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  return Array.from({ length: draw.between(0, 4) }, () =>
    step(draw.share() * busyMs, 2_000, {
      fault: 'crashInTurn',
      pod: `n${draw.between(1, shape.storage - shape.spares)}`,
      on: draw.pick(['lead', 'merge']),
      point: 'inSync',
    }),
  );
}

/**
 * In some seeds with reap rounds, restores several pods in turn from early backups. Each holds reaped data
 * for only about a second.
 */
export function oldBackups(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  if (shape.repair?.reapEveryMs === undefined || draw.chance(0.7)) return [];
  return [0.5, 0.6, 0.7, 0.8, 0.9].map((share) => {
    const atMs = share * busyMs;
    const pod = `n${draw.between(1, shape.storage - shape.spares)}`;
    return step(atMs, 1_000, {
      fault: 'wipe',
      pod,
      refillMs: 0,
      backupAgeMs: atMs - draw.scale(10_000, 60_000),
    });
  });
}

/**
 * Moves, with enough keys that some are not written again during a move. Those get a missed write from a hint
 * or not at all.
 */
const MOVES: Theme = {
  faults: drawMoves,
  pace: (draw) => ({ busyMs: draw.scale(40_000, 120_000), perSecond: draw.scale(1, 8) }),
  shape: (draw) => ({ keys: draw.between(4, 24) }),
};

/**
 * Corrupts rows while another owner is down, and may replace that owner. A repair must wait for owners that
 * are down, but not for those that were removed.
 */
function drawCorruption(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  const pod = `n${draw.between(1, shape.storage - shape.spares)}`;
  const diesMs = draw.share() * 0.3 * busyMs;
  // With two replicas a strict request needs both, and some seeds send only strict requests.
  const isPermanent = draw.chance(0.5) && shape.replicas > 2;
  const backMs = isPermanent ? busyMs : diesMs + draw.scale(0.1, 0.7) * busyMs;
  const rots = Array.from({ length: draw.between(5, 24) }, () =>
    step(diesMs + draw.share() * (busyMs - diesMs), 0, drawFault(draw, shape, 'rot', busyMs)),
  );
  const outage = step(diesMs, backMs - diesMs, { fault: 'crash', pod });
  if (shape.spares === 0 || draw.chance(0.15)) return [outage, ...rots];
  const names = [pod, `n${shape.storage}`];
  // Biased late, so that more repairs are waiting for the dead owner.
  const firstMs = diesMs + Math.sqrt(draw.share()) * (backMs - diesMs);
  const replacements = [0, 5_000, 10_000].map((laterMs) => {
    const via = `n${draw.between(1, shape.storage - shape.spares)}`;
    const request = { fault: 'change', verb: 'replace', names, weight: 1, pod: via } as const;
    return step(Math.min(firstMs + laterMs, backMs), 0, request);
  });
  return [outage, ...rots, ...replacements];
}

function step(atMs: number, forMs: number, fault: Fault): FaultStep {
  return { kind: 'fault', atMs, forMs, ...fault };
}

/**
 * Draws repeated topology changes, each with an outage. Either a future owner goes down early in the move and
 * gets the writes as hints, or a node is already down and the holder of its hints may take over its rows.
 */
function drawMoves(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  if (draw.chance(0.5)) return drawLeaves(draw, shape, busyMs);
  const storage = podsOf(shape);
  const times = Math.ceil(busyMs / draw.scale(10_000, 40_000));
  return Array.from({ length: times }, (_, i): FaultStep[] => {
    const atMs = ((i + 0.5 * draw.share()) * busyMs) / times;
    const drawn = drawChange(draw, shape, storage);
    // Other changes depend on the current members, but a weight can always change.
    const change = draw.chance(0.5)
      ? drawn
      : { ...drawn, verb: 'weight' as const, names: [draw.pick(storage)] };
    const fault = draw.pick(['crash', 'freeze', 'unplug'] as const);
    const pod = draw.chance(0.5) ? (change.names.at(-1) ?? change.pod) : draw.pick(storage);
    const forMs = draw.scale(4_000, 20_000);
    const goesMs = draw.chance(0.7)
      ? atMs + draw.scale(100, 3_000)
      : Math.max(0, atMs - forMs * draw.share());
    return [step(atMs, 0, change), step(goesMs, forMs, { fault, pod })];
  }).flat();
}

/**
 * Draws leaves while hints are held. Either an owner is down and another member, which may hold its hints,
 * leaves; or the owner is partitioned from all coordinators and most nodes, and leaves itself.
 */
function drawLeaves(draw: Draw, shape: Shape, busyMs: number): FaultStep[] {
  const members = podsOf(shape).slice(0, shape.storage - shape.spares);
  const times = draw.between(1, 3);
  return Array.from({ length: times }, (_, i): FaultStep[] => {
    const pod = draw.pick(members);
    const others = members.filter((name) => name !== pod);
    const atMs = ((i + 0.2 * draw.share()) * busyMs) / times;
    const forMs = (busyMs / times) * draw.scale(0.3, 0.8);
    const right = [...coordinatorsOf(shape), ...others.slice(1).filter(() => draw.chance(0.8))];
    const isDown = draw.chance(0.5);
    const names = [isDown ? draw.pick(others) : pod];
    const leave = { fault: 'change', verb: 'leave', names, weight: 1, pod: draw.pick(others) } as const;
    return [
      step(
        atMs,
        forMs,
        isDown ? { fault: 'crash', pod } : { fault: 'partition', left: [pod], right, oneWay: false },
      ),
      step(atMs + forMs * draw.scale(0.2, 0.7), 0, leave),
    ];
  }).flat();
}

/**
 * The messages on which `crashInTurn` kills a pod: those that make a storage node commit, and those that a
 * coordinator waits for.
 */
const STORAGE_TRIGGERS: readonly MessageKind[] = [
  'lead',
  'lead',
  'merge',
  'merge',
  'read',
  'hintPage',
  'hintAck',
  'hintPull',
  'swim',
  'rowsResponse',
  'refillResponse',
  'replace',
  'epochPrepare',
  'epochPromise',
  'epochAccept',
  'epochAccepted',
  'epochChosen',
  'topologyResponse',
];
const COORDINATOR_TRIGGERS: readonly MessageKind[] = ['leadReply', 'leadReply', 'mergeReply', 'readReply'];

function drawFault(draw: Draw, shape: Shape, fault: FaultName, busyMs: number): Fault {
  const storage = podsOf(shape);
  const coordinators = coordinatorsOf(shape);
  const everyone = [...storage, ...coordinators];
  const anyone = () => draw.pick([...storage, ...everyone]);
  const node = () => draw.pick(storage);
  switch (fault) {
    case 'crash':
    case 'stop':
    case 'freeze':
    case 'unplug':
      return { fault, pod: anyone() };
    case 'crashInTurn':
      return draw.chance(0.8)
        ? {
            fault,
            pod: node(),
            on: draw.pick(STORAGE_TRIGGERS),
            point: draw.pick(['beforeCommit', 'afterCommit', 'inCommit']),
          }
        : { fault, pod: draw.pick(coordinators), on: draw.pick(COORDINATOR_TRIGGERS), point: 'beforeCommit' };
    case 'slow':
      return { fault, pod: anyone(), turnMs: draw.scale(1, 1_000) };
    case 'partition':
      return drawPartition(draw, everyone);
    case 'clog':
      return drawClog(draw, everyone);
    case 'busFreeze':
    case 'busDeath':
      return { fault };
    case 'storm':
      return {
        fault,
        loss: draw.scale(0.01, 0.4),
        duplicate: draw.scale(0.01, 0.4),
        delay: draw.scale(0.01, 0.5),
      };
    case 'replay':
      return { fault, frames: draw.between(1, 100) };
    case 'wipe':
      return {
        fault,
        pod: node(),
        refillMs: draw.chance(0.5) ? 0 : draw.scale(100, 30_000),
        ...(draw.chance(0.5) && { backupAgeMs: draw.scale(100, busyMs) }),
      };
    case 'diskFull':
      return {
        fault,
        pod: node(),
        ...(draw.chance(0.6) && { room: draw.chance(0.5) ? 'copies' : 'deletes' }),
      };
    case 'drain':
    case 'flipRow':
    case 'flipLog':
      return { fault, pod: node() };
    case 'writeError':
      return { fault, pod: node(), kept: draw.chance(0.5) };
    case 'restore':
      return { fault, pod: node(), ageMs: draw.scale(100, busyMs) };
    case 'rot':
      return {
        fault,
        pod: node(),
        key: draw.between(0, shape.keys - 1),
        of: draw.chance(0.2) ? 'hints' : 'rows',
      };
    case 'change':
      return drawChange(draw, shape, storage);
    case 'clockStep':
      return { fault, pod: anyone(), ms: Math.round((draw.share() - 0.5) * 2 * draw.scale(1, 90 * DAY_MS)) };
    default:
      return unreachable(fault);
  }
}

type ChangeFault = Extract<Fault, { readonly fault: 'change' }>;

function drawChange(draw: Draw, { spares }: Shape, storage: readonly string[]): ChangeFault {
  const verb = draw.pick([
    'join',
    'join',
    'leave',
    'leave',
    'replace',
    'replace',
    'weight',
    'cancel',
  ] as const);
  const fresh = spares === 0 ? storage : storage.slice(-spares);
  const old = () => draw.pick(storage);
  const names = {
    join: [draw.pick(fresh)],
    leave: draw.chance(0.8) ? [old()] : draw.some(storage),
    replace: [old(), draw.chance(0.7) ? draw.pick(fresh) : old()],
    weight: [old()],
    cancel: [],
  }[verb];
  return { fault: 'change', verb, names, weight: draw.between(1, 4), pod: draw.pick(storage) };
}

function drawClog(draw: Draw, everyone: readonly string[]): Fault {
  const from = draw.pick(everyone);
  return { fault: 'clog', from, to: draw.pick(everyone.filter((pod) => pod !== from)) };
}

/**
 * Draws a partition: one isolated pod, two halves, or a partial one that other pods bridge, such as all
 * coordinators against one node.
 */
function drawPartition(draw: Draw, everyone: readonly string[]): Fault {
  const oneWay = draw.chance(0.3);
  if (draw.chance(0.4)) {
    const coordinators = everyone.filter((pod) => !pod.startsWith('n'));
    const nodes = everyone.filter((pod) => pod.startsWith('n'));
    const [left, right] = [draw.chance(0.6) ? coordinators : draw.some(coordinators), [draw.pick(nodes)]];
    return draw.chance(0.7)
      ? { fault: 'partition', left, right, oneWay }
      : { fault: 'partition', left: right, right: left, oneWay };
  }
  const left = draw.chance(0.4) ? [draw.pick(everyone)] : draw.some(everyone);
  const others = everyone.filter((pod) => !left.includes(pod));
  const isPartial = draw.chance(0.4) && others.length > 1;
  const right = isPartial ? draw.some(others) : others;
  return { fault: 'partition', left, right, oneWay };
}
