import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { expect, it } from 'vitest';

const { url } = await clusterForFile();

it.each([
  { remedy: 'dispose', before: '', after: 'await storage.dispose();' },
  { remedy: 'unwatch', before: '', after: 'await storage.unwatch();' },
  { remedy: 'delete driver.watch', before: 'delete driver.watch;', after: '' },
])('a script that watches hears its own write, and ends thanks to $remedy', async ({ before, after }) => {
  const script = `import circletDriver from 'circlet/unstorage';
    import { createStorage } from 'unstorage';
    const driver = circletDriver({ url: '${url}' });
    ${before}
    const storage = createStorage({ driver });
    await storage.watch(console.log);
    await storage.setItem('a', 1);
    ${after}`;
  const args = ['--conditions=circlet-source', '--input-type=module', '-e', script];
  const options = { cwd: join(import.meta.dirname, '../..'), timeout: 60_000 };
  expect((await promisify(execFile)(process.execPath, args, options)).stdout).toBe('update a\n');
});
