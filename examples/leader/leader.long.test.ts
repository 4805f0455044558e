import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from 'circlet/client';
import { startCluster } from 'circlet/testing';
import { expect, it } from 'vitest';
import { work } from './worker.ts';

const HERE = import.meta.dirname;

it('the leader demo prints what its page shows', async () => {
  const { stdout } = await promisify(execFile)('npm', ['run', '--silent', 'example:leader'], {
    cwd: join(HERE, '../..'),
  });
  expect(readFileSync(join(HERE, '../../docs/recipes/leader.md'), 'utf8')).toContain(
    `\`\`\`text\n${stdout}\`\`\``,
  );
});

it('a leader that loses its lock is elected again, with a higher token', async () => {
  await using cluster = await startCluster();
  const circlet = connect({ url: cluster.url });
  const tokens = new Set<bigint>();
  const stop = new AbortController();
  const done = work(circlet, 'ada:8080', ({ token }) => tokens.add(token), stop.signal);
  await expect.poll(() => tokens.size, { timeout: 30_000 }).toBe(1);
  await circlet.atomic('leaders').delete('reports');
  await expect.poll(() => tokens.size, { timeout: 30_000 }).toBe(2);
  stop.abort();
  await done;
  const [first = 0n, second = 0n] = tokens;
  expect(second).toBeGreaterThan(first);
});
