import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { startCluster } from 'circlet/testing';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PYTHON_SOURCES, run } from './testing/install.ts';

const DJANGO = '5.2.20';

const folder = mkdtempSync(join(tmpdir(), 'circlet-django-'));
const python = join(folder, 'bin/python');
const sources = join(folder, `django-${DJANGO}`);
const PYTHONPATH = [sources, join(sources, 'tests')].join(delimiter);
afterAll(() => rmSync(folder, { recursive: true }));

beforeAll(async () => {
  const pip = [python, '-m', 'pip', '--quiet'];
  const pinned = ['-c', 'testing/requirements.txt', '-r', 'testing/requirements-django.txt'];
  await run(folder, ['python3', '-m', 'venv', '.']);
  await run(PYTHON_SOURCES, [...pip, 'install', '--no-compile', ...pinned, 'pytest', '.']);
  // Only the source package has the tests.
  await run(folder, [...pip, 'download', '--no-deps', '--no-binary=django', `django==${DJANGO}`]);
  await run(folder, ['tar', '-xzf', `${sources}.tar.gz`]);
}, 400_000);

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
