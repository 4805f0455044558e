import { must } from '@circlet/shared/assert.ts';
import type { Answer, Written } from '../atomic/history.ts';
import type { Command } from '../atomic/model.ts';
import { isWrite, type Transaction } from './history.ts';

// An order signs each of its keys, and nothing else writes those. Its name in their values then shows where it has taken
// effect, so that any number of orders over any number of keys can be checked without a search.

/** What orders have left in a key. */
interface Signatures {
  readonly count: number;
  readonly names: readonly string[];
  readonly last?: string;
}

/** Some keys at one moment, as a snapshot or a backup shows them. */
export interface View {
  readonly name: string;
  /** It must show the orders that were acknowledged before this tick. */
  readonly tick: number;
  readonly values: ReadonlyMap<number, Shown>;
}

interface Shown {
  readonly content: string | undefined;
  readonly etag?: string;
  readonly revision?: bigint;
}

/** Returns an order's write of one key, which is refused if that has `max` signatures already. */
export function sign(name: string, max?: number): Command {
  return {
    kind: 'patch',
    edits: [
      { op: 'increment', path: ['count'], by: 1, ...(max !== undefined && { max }) },
      { op: 'add', path: ['names'], values: [name] },
      { op: 'set', path: ['last'], value: name },
    ],
  };
}

/** Returns why the orders among these transactions have not taken effect whole, once and as acknowledged. The others are snapshots. */
export function whyNotWhole(history: readonly Transaction[], backups: readonly View[]): string | undefined {
  const orders = history
    .filter(({ parts }) => parts.some(({ command }) => isWrite(command)))
    .map((each) => new Order(each));
  const views = [...history.flatMap(snapshotsIn), ...backups];
  return [
    ...orders.map((order) => whyAnswersConflict(order, orders)),
    ...views.map((view) => whyImpossible(view, orders)),
  ].find((why) => why !== undefined);
}

class Order {
  readonly name: string;
  readonly signature: string;
  readonly keys: readonly number[];
  /** For each acknowledged attempt, what it has written to each key. */
  readonly acks: readonly ReadonlyMap<number, Written>[];
  /** When the first attempt was acknowledged, and when the first was refused. Infinite if none was. */
  readonly acknowledgedTick: number;
  readonly refusedTick: number;
  /** Every attempt was refused, or has failed with the outcome `none`. */
  readonly hasNoEffect: boolean;
  /** The key that has a limit, which alone can refuse it. */
  readonly limit: { readonly key: number; readonly max: number } | undefined;

  constructor({ name, parts, attempts }: Transaction) {
    const edits = parts.flatMap(({ key, command }) =>
      command?.kind === 'patch' ? command.edits.map((edit) => ({ key, edit })) : [],
    );
    const kinds = attempts.map(({ response }) => response?.answer.kind ?? 'unknown');
    const done = attempts.flatMap(({ response }) =>
      response?.answer.kind === 'done' ? { tick: response.tick, answers: response.answer.answers } : [],
    );
    this.name = name;
    this.signature = must(
      edits.flatMap(({ edit }) => (edit.op === 'add' ? edit.values : []))[0],
      'an order signs its keys',
    );
    this.keys = parts.map(({ key }) => key);
    this.acks = done.map(({ answers }) => new Map(this.keys.map((key, i) => [key, written(answers[i])])));
    this.acknowledgedTick = Math.min(...done.map(({ tick }) => tick));
    this.hasNoEffect = kinds.every((kind) => kind === 'refused' || kind === 'none');
    this.refusedTick = Math.min(
      ...attempts.flatMap(({ response }) => (response?.answer.kind === 'refused' ? response.tick : [])),
    );
    [this.limit] = edits.flatMap(({ key, edit }) =>
      edit.op === 'increment' && edit.max !== undefined ? { key, max: edit.max } : [],
    );
  }
}

function written(answer: Answer | undefined): Written {
  return must(answer?.kind === 'written' ? answer : undefined, 'an order writes all its keys');
}

function snapshotsIn({ name, parts, attempts }: Transaction): View[] {
  if (parts.some(({ command }) => command !== undefined)) return [];
  return attempts.flatMap(({ tick, response }) => {
    if (response?.answer.kind !== 'done') return [];
    const shown = response.answer.answers.map((each) =>
      each.kind === 'found' ? each : { content: undefined },
    );
    return { name, tick, values: new Map(parts.map(({ key }, i) => [key, must(shown[i], 'an answer')])) };
  });
}

/** On each key, counts and revisions rise together, and no two orders share an ETag. */
function whyAnswersConflict(order: Order, orders: readonly Order[]): string | undefined {
  const { name, acks, limit } = order;
  for (const [key, { counter = 0, revision, etag }] of acks[0] ?? []) {
    const isSame = (ack: Written | undefined) =>
      ack?.counter === counter && ack.revision === revision && ack.etag === etag;
    if (!acks.every((ack) => isSame(ack.get(key)))) return `${name} got two different results`;
    if (key === limit?.key && counter > limit.max) return `${name} has passed its limit`;
    for (const other of orders) {
      const ack = other === order ? undefined : other.acks[0]?.get(key);
      if (ack === undefined || (ack.counter ?? 0) < counter) continue;
      if (ack.counter === counter || ack.revision <= revision || ack.etag === etag)
        return `${name} and ${other.name} got counts, revisions or ETags of key ${key} that fit no order`;
    }
  }
  return undefined;
}

function whyImpossible(view: View, orders: readonly Order[]): string | undefined {
  const keys = new Map(
    Array.from(view.values, ([key, shown]) => {
      const signatures = JSON.parse(shown.content ?? '{"count":0,"names":[]}') as Signatures;
      return [key, { ...shown, ...signatures, key }];
    }),
  );
  for (const { key, count, names } of keys.values())
    if (count !== names.length)
      return `${view.name} counts ${count} for ${names.length} orders in key ${key}`;
  for (const order of orders) {
    const own = order.keys.flatMap((key) => keys.get(key) ?? []);
    const signed = own.filter(({ names }) => names.includes(order.signature)).length;
    const what = `${view.name} shows ${order.name} in ${signed} of ${own.length} keys`;
    if (signed > 0 && order.hasNoEffect) return `${what}, although it has failed`;
    if (signed < own.length && signed > 0) return what;
    if (signed < own.length && order.acknowledgedTick < view.tick)
      return `${what}, after it was acknowledged`;
    for (const { key, count, last, etag, revision } of own) {
      const ack = order.acks[0]?.get(key);
      if (ack === undefined) continue;
      if (signed > 0 !== count >= (ack.counter ?? 0))
        return `${what}, which does not fit its count of key ${key}`;
      if (last === order.signature && etag !== undefined && (etag !== ack.etag || revision !== ack.revision))
        return `${what}, but key ${key} lacks the acknowledged ETag or revision`;
    }
    const { limit, refusedTick } = order;
    const count = limit && keys.get(limit.key)?.count;
    if (refusedTick < view.tick && (limit === undefined || (count !== undefined && count < limit.max)))
      return `${order.name} was refused, but ${view.name} is within its limit`;
  }
  return undefined;
}
