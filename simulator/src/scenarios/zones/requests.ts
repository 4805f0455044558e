import { must } from '@circlet/shared/assert.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import type { Command } from '../../checks/atomic/model.ts';
import { actionOf, atomicKeyNamed } from '../atomic-calls.ts';
import { keyNamed, type Story } from '../story.ts';
import { BUCKET } from '../watch/watch-story.ts';
import { Watcher } from '../watcher.ts';

const VALUE = new Uint8Array(10_000);

/** Each kind of request, through coordinator p. The n-th get reads what the n-th put with that prefix wrote. */
export function requestsOf(story: Story, prefix: string) {
  const { world } = story;
  const key = (n: number) => keyNamed(`${prefix}${n}`);
  const until = (what: string, holds: () => boolean) => must(world.until(holds, 30_000), what);
  const atomic = (n: number, command: Command | undefined) => {
    let kind: string | undefined;
    const action = actionOf(world, command, undefined);
    const request = {
      key: atomicKeyNamed(`${prefix}${n}`),
      action,
      atMs: story.wallMs,
      timeoutMs: TIMEOUT_MS_DEFAULT,
    };
    world.submitAtomic('p', request, ({ result }) => (kind = result.kind));
    until('an atomic request succeeds', () => kind === 'written' || kind === 'found');
  };
  return {
    put: (n: number) => story.written(story.put('p', VALUE, { key: key(n) })),
    get: (n: number) => story.found(story.get('p', { key: key(n) })),
    miss: (n: number) => story.found(story.get('p', { key: keyNamed(`${prefix}missing ${n}`) })),
    touch: (n: number) => story.found(story.touch('p', 3_600, { key: key(n) })),
    'first atomic write': (n: number) => atomic(n, { kind: 'put', value: 1 }),
    'atomic write': (n: number) => atomic(n, { kind: 'put', value: 2 }),
    'atomic get': (n: number) => atomic(n, undefined),
    'page of 10 keys': () => story.list('p', { limit: 10, r: 2 }),
    'start of a prefix watch': () => {
      const watcher = new Watcher(story, { ...BUCKET, key: keyNamed(`${prefix}nothing`) }).connect('p');
      until('a watch catches up', () => watcher.isCurrent);
      watcher.disconnect();
    },
  } as const;
}
