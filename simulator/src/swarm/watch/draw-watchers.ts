import { HEARTBEAT_MS } from '@circlet/coordinator/core/watch/contract.ts';
import type { Draw } from '../draw.ts';
import type { ClientStep, Fault, FaultStep, Plan, Shape, WatchedKeys, WatchStep } from '../plan.ts';

const WATCHED_SHARE = 0.4;
/** Longer runs would consist of heartbeats. */
const BUSY_MS_MAX = 3_600_000;

type Write = Pick<ClientStep, 'kind' | 'atMs' | 'key' | 'verb'>;
type Episode = readonly (Write | WatchStep | FaultStep)[];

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
  const drawn: Episode = [
    ...breaks,
    ...quiet.map((key): Write => ({ kind: 'client', key, atMs: draw.share() * 0.05 * busyMs, verb: 'put' })),
    ...breaks.flatMap((step) =>
      step.watcher === 0 && draw.chance(0.5) ? writesAround(draw, plan, quiet, step) : [],
    ),
    ...(draw.chance(0.7) ? loneWrites(draw, plan, quiet) : []),
    ...(busyMs > 5 * HEARTBEAT_MS && draw.chance(0.5) ? unreadWrites(draw, plan, quiet) : []),
    ...(shape.repair?.reapEveryMs !== undefined && draw.chance(0.7)
      ? reapedDelete(draw, plan, quiet, watchers)
      : []),
  ];
  const lastId = plan.steps.reduce((id, step) => (step.kind === 'client' ? Math.max(id, step.id) : id), 0);
  const steps = drawn.map((step, i) =>
    step.kind === 'client' ? clientStep(draw, shape, step, lastId + 1 + i) : step,
  );
  return {
    ...plan,
    shape: {
      ...shape,
      keys: shape.keys + quiet.length,
      clients: shape.clients + quiet.length,
      watchers,
      ...(draw.chance(0.7) && { journalKeysMax: draw.between(1, 3), scanKeysMax: draw.between(1, 2) }),
    },
    steps: [...plan.steps, ...steps].toSorted((a, b) => a.atMs - b.atMs),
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

function write(draw: Draw, key: number, atMs: number): Write {
  return { kind: 'client', key, atMs, verb: draw.chance(0.3) ? 'delete' : 'put' };
}

/** Writes while a watcher is away, and while it catches up. */
function writesAround(draw: Draw, plan: Plan, quiet: readonly number[], { atMs, forMs }: WatchStep): Episode {
  const delaysMs = [draw.share() * Math.min(forMs, 5_000), forMs + draw.scale(0.2, 30) * plan.network.hopMs];
  return delaysMs
    .filter((ms) => atMs + ms < plan.busyMs)
    .map((ms) => write(draw, draw.pick(quiet), atMs + ms));
}

/**
 * Writes that stay on their leads. Either watchers cannot read them until repair has spread them, or watchers see
 * them and a lead then loses them.
 */
function loneWrites(draw: Draw, { shape, busyMs }: Plan, quiet: readonly number[]): Episode {
  const atMs = (0.3 + 0.6 * draw.share()) * busyMs;
  const writes = quiet.map((key) => write(draw, key, atMs + 10 * draw.share()));
  const drop = { kind: 'fault', fault: 'drop', atMs, forMs: 1_500 } as const;
  if (draw.chance(0.5)) return [...writes, { ...drop, what: 'copies and reads of leads' }];
  const pod = `n${draw.between(1, shape.storage - shape.spares)}`;
  const loss = draw.pick<Fault>([
    { fault: 'wipe', pod, refillMs: 0 },
    { fault: 'wipe', pod, refillMs: 0 },
    { fault: 'restore', pod, ageMs: 400 },
    { fault: 'rot', pod, key: draw.pick(quiet), of: 'rows' },
  ]);
  return [...writes, { ...drop, what: 'copies' }, { kind: 'fault', atMs: atMs + 200, forMs: 500, ...loss }];
}

/** A write that cannot be read for so long that the first watcher gets a cursor, with which it leaves. */
function unreadWrites(draw: Draw, { shape, busyMs }: Plan, quiet: readonly number[]): Episode {
  const atMs = (0.3 + 0.4 * draw.share()) * busyMs;
  const via = draw.between(0, shape.coordinators - 1);
  return [
    { kind: 'fault', fault: 'drop', what: 'reads', atMs, forMs: HEARTBEAT_MS + 500 },
    { kind: 'client', key: draw.pick(quiet), atMs: atMs + 1, verb: 'put' },
    { kind: 'watch', watcher: 0, verb: 'leave', atMs: atMs + 100, afterEvents: 1, forMs: 10_000, via },
  ];
}

/** A delete after all watchers have left. The finale brings them back only once it is reaped. */
function reapedDelete(
  draw: Draw,
  { busyMs }: Plan,
  quiet: readonly number[],
  watchers: readonly WatchedKeys[],
): Episode {
  const key = draw.pick(quiet);
  const leave = {
    kind: 'watch',
    verb: 'leave',
    atMs: busyMs,
    afterEvents: 0,
    forMs: BUSY_MS_MAX,
    via: 0,
  } as const;
  return [
    { kind: 'client', key, atMs: 0.95 * busyMs, verb: 'put' },
    ...watchers.map((_, watcher) => ({ ...leave, watcher })),
    { kind: 'client', key, atMs: busyMs + 1, verb: 'blindDelete' },
  ];
}

/** Each quiet key has a client of its own, whose writes supersede one another. */
function clientStep(draw: Draw, shape: Shape, write: Write, id: number): ClientStep {
  return {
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
