import { TRANSACTION_KEYS_MAX } from '@circlet/shared/transaction/limits.ts';
import { COORDINATOR_NAMES } from '../../world/zones.ts';
import { drawScramble } from '../atomic/draw-atomic.ts';
import type { Draw } from '../draw.ts';
import type { AtomicStep, FaultStep, PlannedTransaction, Shape } from '../plan.ts';
import { shopOf, STOCK } from './keys.ts';

export type Request = Omit<PlannedTransaction, 'id'> | Omit<AtomicStep, 'id'>;

/** About how long a queue and the faults that are aimed at it last. */
export const QUEUE_MS = 1_000;

/**
 * Draws requests that arrive faster than their keys can take them, and so commit in groups (rule 59). They go through one
 * coordinator or through all. Most queues meet a fault.
 */
export function drawQueue(
  draw: Draw,
  { coordinators, storage }: Shape,
  atMs: number,
  length: number,
  drawRequest: (atMs: number) => Request,
): (Request | FaultStep)[] {
  const forMs = draw.scale(1, 60);
  const via = draw.between(0, coordinators - 1);
  const sameShare = draw.pick([1, 0.8, 0]);
  const requests = Array.from({ length }, () => ({
    ...drawRequest(atMs + draw.share() * forMs),
    ...(draw.chance(sameShare) && { via }),
  }));
  const faults: FaultStep[] = [];
  // The first request runs alone, and the first group begins when it has ended.
  const midst = { atMs: atMs + draw.scale(2, 30), via };
  if (draw.chance(0.5)) faults.push(drawInterruption(draw, midst));
  if (draw.chance(0.25))
    faults.push({ ...drawInterruption(draw, midst), pod: `n${draw.between(1, storage)}` });
  if (draw.chance(0.35)) faults.push(drawScramble(draw, midst.atMs, draw.scale(30, QUEUE_MS)));
  return [...requests, ...faults];
}

/** A pause of over half a second lets others settle the transaction before its coordinator goes on. */
export function drawInterruption(
  draw: Draw,
  { atMs, via }: Pick<Request, 'atMs' | 'via'>,
): Extract<FaultStep, { readonly fault: 'crash' | 'freeze' }> {
  return {
    kind: 'fault',
    atMs: atMs + draw.scale(1, 40),
    forMs: draw.scale(200, 3_000),
    fault: draw.pick(['crash', 'freeze'] as const),
    pod: COORDINATOR_NAMES[via] ?? 'p',
  };
}

/** Each key adds to the cost of a whole run, so few shops have more than one transaction or group can take. */
export function drawShopKeys(draw: Draw): number {
  return draw.pick([0, 0, 0, 12, 12, TRANSACTION_KEYS_MAX + 8]);
}

/** Draws an order or a snapshot of the stock and other keys of the shop: mostly one or two, and sometimes as many as it may. */
export function drawOrder(
  draw: Draw,
  { atMs, writer, via, timeoutMs, retries, repeatMs }: Omit<AtomicStep, 'id'>,
  shopKeys: number,
  queueLength: number,
): Request {
  const isRead = draw.chance(0.1);
  const isWide = draw.chance(isRead ? 0.5 : 0.15);
  const width = isWide
    ? draw.pick([draw.between(8, TRANSACTION_KEYS_MAX), TRANSACTION_KEYS_MAX])
    : draw.between(2, 3);
  const others = draw.shuffled(shopOf({ shopKeys }).slice(1)).slice(0, width - 1);
  return {
    kind: 'transaction',
    verb: isRead ? 'read' : 'order',
    atMs,
    writer,
    via,
    timeoutMs,
    retries,
    ...(repeatMs !== undefined && { repeatMs }),
    // The first key holds the order's receipt.
    atomicKeys: draw.chance(0.5) ? [STOCK, ...others] : [...others, STOCK],
    ...(draw.chance(0.3) && { limit: draw.between(1, queueLength) }),
    readsBack: !isRead && draw.chance(0.2),
  };
}
