import { prefixEnd } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import { type FullKey, fullKey } from '@circlet/shared/ring/key.ts';
import { increment } from '../atomic/atomic-story.ts';
import { actionOf, atomicKeyNamed, type Writer } from '../atomic-calls.ts';
import { idOf } from '../locks/lock-story.ts';
import type { RequestOptions, Story } from '../story.ts';
import { type KeyCommand, submit } from '../transactions/calls.ts';

/** One try of a client's call. */
export interface Try {
  readonly story: Story;
  readonly via: string;
  /** Counts the calls, and chooses their keys. A retry has the same number. */
  readonly number: number;
  readonly isRetry: boolean;
  readonly timeoutMs: number;
  readonly done: (result: { readonly kind: string; readonly failure?: { readonly code: string } }) => void;
}

const BUCKET = 'shop';
const RETRY_FOR_MS = 60_000;

/** The kinds of request of which a load consists. */
export const REQUESTS = {
  get: (it) => it.story.get(it.via, optionsOf(it, `${it.number % 50}`)),
  put: (it) => it.story.put(it.via, 'v', optionsOf(it, `${it.number}`)),
  set: (it) => it.story.put(it.via, 'v', { ...optionsOf(it, `${it.number % 500}`), replaces: true }),
  overwrite: (it) => it.story.put(it.via, 'v', { ...optionsOf(it, 'popular'), isLww: true }),
  delete: (it) => it.story.remove(it.via, optionsOf(it, `${it.number % 500}`)),
  increment: (it) => count(it, `counter ${it.number}`),
  restock: (it) => count(it, 'stock 0'),
  list,
  lock: acquire,
  transfer: (it) => transact(it, increment(), `from ${it.number}`, `to ${it.number}`),
  order: (it) => transact(it, increment(), `order ${it.number}`, 'stock 0'),
  basket: (it) =>
    transact(it, increment(), `order ${it.number}`, `stock ${it.number % 2}`, `extra ${it.number % 7}`),
  snapshot: (it) => transact(it, undefined, 'stock 0', `extra ${it.number % 7}`),
} satisfies Record<string, (it: Try) => void>;

export type RequestKind = keyof typeof REQUESTS;

function optionsOf({ timeoutMs, done }: Try, name: string): RequestOptions {
  const key = fullKey(Buffer.from(BUCKET), Buffer.from(name));
  return { key, timeoutMs, onResponse: ({ response }) => response && done(response) };
}

function count({ story, via, timeoutMs, done }: Try, name: string): void {
  const { world, wallMs: atMs } = story;
  const action = actionOf(world, increment(), undefined);
  world.submitAtomic(via, { key: atomicKey(name), action, atMs, timeoutMs }, ({ result }) => done(result));
}

function list({ story, via, timeoutMs, done }: Try): void {
  const from = fullKey(Buffer.from(BUCKET), Buffer.from('10'));
  const request = { from, end: prefixEnd(from), limit: 10, r: 1, atMs: story.wallMs, timeoutMs };
  story.world.list(via, request, (page) => {
    const isWhole = page.kind === 'listed' && page.missing.length === 0;
    done(isWhole ? page : { kind: 'failed', failure: { code: 'overloaded' } });
  });
}

function acquire({ story, via, number, done }: Try): void {
  const action = {
    kind: 'acquire',
    contender: idOf('a'),
    isRepeatable: true,
    ttlSeconds: 600,
    waitMs: 0,
  } as const;
  const request = { key: atomicKey(`lock ${number}`), action, atMs: story.wallMs };
  story.world.submitLock(via, request, ({ result }) => done(result));
}

function transact(it: Try, command: KeyCommand['command'], ...names: readonly string[]): void {
  const { story, via, number, isRetry, timeoutMs, done } = it;
  const writer: Writer = { idempotencyKey: `${number}`, isRetry, retryForMs: RETRY_FOR_MS };
  const commands = names.map((name) => ({ key: atomicKey(name), command }));
  submit(story.world, via, commands, { writer, atMs: story.wallMs, timeoutMs }, done);
}

function atomicKey(name: string): FullKey {
  return atomicKeyNamed(name, BUCKET);
}
