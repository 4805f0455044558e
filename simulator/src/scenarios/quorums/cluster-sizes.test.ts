// Runs each row of the manual's table of what a cluster of each size can do while nodes are down.

import { readFileSync } from 'node:fs';
import { must } from '@circlet/shared/assert.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import { describe, expect, it } from 'vitest';
import { AtomicCalls, nameOf, put } from '../atomic/atomic-story.ts';
import { Story } from '../story.ts';

const PAGE = readFileSync(new URL('../../../../docs/operations/sizing.md', import.meta.url), 'utf8');
const TABLE = must(/^\| Nodes \| N .*\n.*\n((?:\|.*\n)+)/m.exec(PAGE)?.[1], 'the page has the table');
const ROWS = TABLE.trim()
  .split('\n')
  .map((line) => {
    const [, nodes, n, down, write, get, getMissing, atomic] = line.split('|').map((cell) => cell.trim());
    const says = { write, get, getMissing, atomic };
    return { storage: Number(nodes), replicas: Number(n), down: Number(down), says };
  });

/** The table's words for the results of requests. */
const WORDS: Readonly<Record<string, string>> = {
  written: 'works',
  read: 'works',
  quorum_unavailable: 'fails',
  latest: 'works',
  earlier: 'may be stale',
};

describe.each(ROWS)('$storage nodes with N=$replicas and $down down', ({ storage, replicas, down, says }) => {
  const options = { seed: 1, storage, replicas };

  function crashOwners(story: Story, key = story.key): void {
    for (const owner of story.ownersOf(key).slice(0, down)) story.world.crash(owner);
    story.world.run(TIMEOUT_MS_DEFAULT);
  }

  function resultOf(request: 'put' | 'get'): string {
    const story = new Story(options);
    crashOwners(story);
    const response = story.response(request === 'put' ? story.put('p', 'X') : story.get('p'));
    return response.kind === 'failed' ? response.failure.code : response.kind;
  }

  it(`a put ${says.write}`, () => {
    expect(WORDS[resultOf('put')]).toBe(says.write);
  });

  it(`a get of a missing key ${says.getMissing}`, () => {
    expect(WORDS[resultOf('get')]).toBe(says.getMissing);
  });

  it(`a get of a value ${says.get}`, () => {
    const story = new Story(options);
    const context = story.written(story.put('p', 'earlier', { w: replicas }));
    // The latest write reaches only a bare majority, which includes the owners that then crash.
    const majority = story.owners.slice(0, Math.floor(replicas / 2) + 1);
    const others = story.world.storage.filter((node) => !majority.includes(node));
    story.world.partition('p', others);
    story.world.run(TIMEOUT_MS_DEFAULT);
    story.written(story.put('p', 'latest', { context }));
    crashOwners(story);
    const call = story.get('q');
    const response = story.response(call);
    const result = response.kind === 'failed' ? response.failure.code : story.found(call).values.join();
    expect(WORDS[result]).toBe(says.get);
  });

  it(`a write to an atomic key ${says.atomic}`, () => {
    const calls = new AtomicCalls(options);
    crashOwners(calls.story, calls.key);
    expect(WORDS[nameOf(calls.run('p', put(1)))]).toBe(says.atomic);
  });
});
