import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeAll, describe, expect, it } from 'vitest';
import { locatorOf, valueOf } from '../../../testing/durable/committer.ts';
import { ENGINES } from '../../../testing/durable/engines.ts';
import type { Attempt } from '../../../testing/durable/failing-starts.ts';
import { bytes, inTransaction } from '../../../testing/store-conformance.ts';
import { claimDataDirectory } from '../data-directory.ts';

const WRITES = 40;
const CAUSES = {
  EACCES: /permission denied/i,
  EMFILE: /too many open files/i,
  EIO: /i\/o error|input\/output error/i,
};
const TESTING = join(import.meta.dirname, '../../../testing/durable');
const directory = temporaryFolder();
const failCalls = join(directory, 'fail-calls');

beforeAll(() => void execFileSync('cc', ['-O1', '-pthread', '-o', failCalls, join(TESTING, 'fail-calls.c')]));

/** Fails each system call of a start in turn, once or from then on. */
async function attemptsOn(image: string, code: string, isLasting: boolean) {
  const args = [join(TESTING, 'failing-starts.ts'), image, `${WRITES}`, code, isLasting ? '1' : '0'];
  const child = spawn(failCalls, [process.execPath, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  const attempts: (Attempt & { call: string; file: string })[] = [];
  const closed = once(child, 'close');
  let failed: string[] = [];
  for await (const line of createInterface({ input: child.stdout })) {
    if (line.startsWith('failed ')) failed = line.split(' ');
    else attempts.push({ call: failed[1], file: basename(failed[2] ?? ''), ...JSON.parse(line) });
  }
  expect(await closed, `after ${failed.join(' ')}`).toEqual([0, null]);
  return attempts;
}

describe.each(ENGINES)('$name', ({ name, definition, start }) => {
  const imageOf = (state: string) => join(directory, name, state);
  let disk: string;

  // The first half of the writes is in the database or a table, and the second in the WAL of the killed node.
  beforeAll(() => {
    claimDataDirectory(definition, imageOf('stopped'));
    for (const first of [0, WRITES / 2]) {
      const engine = start(imageOf('stopped'));
      const { store } = engine;
      ({ disk } = store);
      inTransaction(store, () => store.writeMeta('topology', bytes(`from ${first}`)));
      for (let i = first; i < first + WRITES / 2; i++)
        inTransaction(store, () => store.put('rows', locatorOf(i), valueOf(i)));
      if (first > 0) cpSync(imageOf('stopped'), imageOf('killed'), { recursive: true });
      engine.close();
    }
  });

  describe.each(['killed', 'stopped'])('a %s node', (state) => {
    it.each(
      Object.entries(CAUSES).flatMap(([code, cause]) => [
        [code, 'once', cause] as const,
        [code, 'for good', cause] as const,
      ]),
    )(
      'keeps its store, whichever system call of its start fails with %s %s',
      { timeout: 600_000 },
      async (code, how, cause) => {
        const image = `${imageOf(state)}-${code}-${how.replace(' ', '-')}`;
        cpSync(imageOf(state), image, { recursive: true, filter: (path) => !path.endsWith('.reserve') });
        const attempts = await attemptsOn(image, code, how !== 'once');
        expect(attempts.length).toBeGreaterThan(80);
        const isHarmed = (each: Attempt) =>
          each.disk !== disk ||
          each.writes < WRITES ||
          each.mayHaveLostCommits ||
          each.events.some((event) => /set_aside|salvage|served/.test(event));
        expect.soft(attempts.filter(isHarmed)).toEqual([]);
        const exits = attempts.filter(({ error }) => error !== undefined);
        expect.soft(exits.filter(({ error }) => !error?.includes(image))).toEqual([]);
        if (how === 'once') return;
        // SQLite does not say why it cannot create a WAL.
        const isNew = (file: string) => file.endsWith('-wal') && state === 'stopped';
        const unreadable = exits.filter(
          ({ call, file, error }) => /^(open|read$)/.test(call) && !isNew(file) && !error?.includes('in use'),
        );
        expect(unreadable.length).toBeGreaterThan(5);
        expect(
          unreadable.filter(({ error = '', file }) => !error.includes(file) || !cause.test(error)),
        ).toEqual([]);
      },
    );
  });
});
