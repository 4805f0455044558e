import type { Draw } from '../draw.ts';
import type { ClientStep, Fault, FaultStep, Plan, Shape, Step, WatchedKeys, WatchStep } from '../plan.ts';

const WATCHED_SHARE = 0.4;
/** Longer runs would consist of heartbeats. */
const BUSY_MS_MAX = 3_600_000;

type Write = Pick<ClientStep, 'atMs' | 'key' | 'verb'>;

/**
 * Adds watchers to some plans, together with a few quiet keys. A missed change shows only until the key's next
 * one, so those keys are written rarely, and at the moments when a change is easiest to miss.
 */
export function withWatchers(draw: Draw, plan: Plan): Plan {
  if (plan.busyMs >= BUSY_MS_MAX || !draw.chance(WATCHED_SHARE)) return plan;
  const { shape, busyMs } = plan;
  const quiet = Array.from({ length: draw.between(2, 4) }, (_, i) => shape.keys + i);
  const watchers = drawRanges(draw, shape, quiet);
  const breaks = watchers.flatMap((_, watcher) => drawBreaks(draw, plan, watcher));
  const write = (key: number, atMs: number): Write => ({
    key,
    atMs,
    verb: draw.chance(0.3) ? 'delete' : 'put',
  });
  const writes = quiet.map((key): Write => ({ key, atMs: draw.share() * 0.05 * busyMs, verb: 'put' }));
  const faults: FaultStep[] = [];
  // The events of one key's last writes are the ones that count, so each key gets only a few.
  for (const { atMs, forMs } of breaks.filter(({ watcher, forMs }) => watcher === 0 && forMs > 0)) {
    if (draw.chance(0.5)) continue;
    // While the watcher is away, and while it catches up.
    writes.push(write(draw.pick(quiet), atMs + draw.share() * Math.min(forMs, 5_000)));
    writes.push(write(draw.pick(quiet), atMs + forMs + draw.scale(0.2, 30) * plan.network.hopMs));
  }
  if (draw.chance(0.6)) {
    const atMs = (0.3 + 0.6 * draw.share()) * busyMs;
    writes.push(...quiet.map((key) => write(key, atMs + 10 * draw.share())));
    faults.push(...loneWrites(draw, shape, atMs, draw.pick(quiet)));
  }
  if (shape.repair?.reapEveryMs !== undefined && draw.chance(0.7)) {
    // The finale waits until this key is reaped. Without any watcher, the nodes drop their journals meanwhile.
    const leave = { kind: 'watch', atMs: busyMs, verb: 'leave', via: 0, afterEvents: 0, forMs: BUSY_MS_MAX } as const;
    breaks.push(...watchers.map((_, watcher) => ({ ...leave, watcher })));
    const key = draw.pick(quiet);
    writes.push({ key, atMs: 0.95 * busyMs, verb: 'put' }, { key, atMs: busyMs + 1, verb: 'blindDelete' });
  }
  const firstId =
    1 + plan.steps.reduce((id, step) => (step.kind === 'client' ? Math.max(id, step.id) : id), 0);
  const steps: Step[] = [
    ...plan.steps,
    ...breaks,
    ...faults,
    ...writes
      .filter(({ atMs }) => atMs <= busyMs + 1)
      .map((each, i) => clientStep(draw, shape, each, firstId + i)),
  ];
  return {
    ...plan,
    shape: {
      ...shape,
      keys: shape.keys + quiet.length,
      clients: shape.clients + quiet.length,
      watchers,
      ...(draw.chance(0.7) && { journalKeysMax: draw.between(1, 3), scanKeysMax: draw.between(1, 2) }),
    },
    steps: steps.toSorted((a, b) => a.atMs - b.atMs),
  };
}

/** The first watcher follows all ordinary keys. Equal ranges share their requests and reads. */
function drawRanges(draw: Draw, { keys, atomicKeys = 0 }: Shape, quiet: readonly number[]): WatchedKeys[] {
  const all = { name: draw.pick(['', 'key-']), isPrefix: true, isAtomic: false };
  const ordinary = () =>
    draw.pick([
      all,
      { ...all, name: 'key-1' },
      { ...all, name: `key-${draw.between(0, keys - 1)}`, isPrefix: false },
      { ...all, name: `key-${draw.pick(quiet)}`, isPrefix: false },
    ]);
  const atomic = () =>
    draw.chance(0.5)
      ? { name: '', isPrefix: true, isAtomic: true }
      : { name: `atomic-${draw.between(0, atomicKeys - 1)}`, isPrefix: false, isAtomic: true };
  const others = Array.from({ length: draw.between(1, 3) }, () =>
    atomicKeys > 0 && draw.chance(0.6) ? atomic() : ordinary(),
  );
  return [all, ...others];
}

function drawBreaks(draw: Draw, { shape, busyMs }: Plan, watcher: number): WatchStep[] {
  const step = (atMs: number, forMs: number, afterEvents: number): WatchStep => ({
    kind: 'watch',
    atMs,
    watcher,
    via: draw.between(0, shape.coordinators - 1),
    verb: draw.chance(0.25) ? 'stall' : 'leave',
    afterEvents,
    forMs,
  });
  const start = step(draw.share() * 0.1 * busyMs, 0, 0);
  // Two rounds reap a deleted key.
  if (shape.repair?.reapEveryMs !== undefined && draw.chance(0.3))
    return [start, step(draw.scale(0.1, 0.2) * busyMs, draw.scale(0.7, 1) * busyMs, 0)];
  const breaks = Array.from({ length: draw.between(0, 8) }, () =>
    step(draw.share() * busyMs, draw.scale(1, 0.3 * busyMs), draw.chance(0.5) ? 0 : draw.between(1, 6)),
  );
  return [start, ...breaks];
}

/**
 * Keeps the writes at `atMs` on their leads. Only repair spreads them, unless the lead loses them first, after
 * a watcher may have seen them.
 */
function loneWrites(draw: Draw, shape: Shape, atMs: number, key: number): FaultStep[] {
  const pod = `n${draw.between(1, shape.storage - shape.spares)}`;
  const loss = draw.pick<Fault>([
    { fault: 'wipe', pod, refillMs: 0 },
    { fault: 'wipe', pod, refillMs: 0 },
    { fault: 'restore', pod, ageMs: 400 },
    { fault: 'rot', pod, key, of: 'rows' },
  ]);
  return [
    { kind: 'fault', atMs, forMs: 1_500, fault: 'dropCopies' },
    ...(draw.chance(0.7) ? [{ kind: 'fault' as const, atMs: atMs + 200, forMs: 500, ...loss }] : []),
  ];
}

/** Each quiet key has a client of its own, whose writes supersede one another. */
function clientStep(draw: Draw, shape: Shape, write: Write, id: number): ClientStep {
  return {
    kind: 'client',
    ...write,
    id,
    client: shape.clients + write.key - shape.keys,
    via: draw.between(0, shape.coordinators - 1),
    quorum: { sloppy: true, timeoutMs: 300 },
    session: false,
    retries: 0,
    repeatMs: undefined,
    condition: undefined,
    returnValue: false,
    bytes: 0,
    tampered: false,
  };
}
