import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startCluster } from 'circlet/testing';
import { afterAll, describe, expect, it } from 'vitest';
import { installDjango } from './testing/install-django.ts';
import { PYTHON_SOURCES, run } from './testing/install.ts';

const folder = mkdtempSync(join(tmpdir(), 'circlet-django-'));
afterAll(() => rmSync(folder, { recursive: true }));
const { python, PYTHONPATH } = await installDjango(folder);

it('importing the client does not import Django', async () => {
  const program = 'import sys, circlet, circlet.testing; print("django" in sys.modules)';
  expect(await run(folder, [python, '-c', program], { PYTHONPATH })).toBe('False\n');
});

describe.concurrent.each([
  { state: 'all replicas up', stopped: [] },
  { state: 'a replica down', stopped: ['storage-0'] },
])("Django's cache and sessions with $state", ({ stopped }) => {
  async function runOnCluster(file: string, ...flags: readonly string[]): Promise<string> {
    await using cluster = await startCluster();
    for (const name of stopped) await cluster.stopReplica(name);
    const command = [python, ...flags, join(PYTHON_SOURCES, 'testing', file)];
    return await run(folder, command, { PYTHONPATH, CIRCLET_URL: cluster.url });
  }

  it("pass Django's own tests", async () => {
    expect(await runOnCluster('django_suite.py')).toBe('194 tests, 3 skipped\n');
  });

  it('are right under races, in an outage and beside other data', async () => {
    expect(await runOnCluster('django_cases.py', '-m', 'pytest', '-q', '-p', 'no:cacheprovider')).toMatch(
      /^\d+ passed/m,
    );
  });
});
