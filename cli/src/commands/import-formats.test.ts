import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { runCli, startCli } from '../../testing/cli.ts';
import { bucket, proxy, stored, useCluster } from '../../testing/cluster.ts';

useCluster();

const fromStdin = (): string[] => [
  'import',
  bucket,
  '-',
  '--format',
  'csv',
  '--key',
  'id',
  '--url',
  proxy.url,
];

test('import of truncated gzip data from stdin stores only the complete rows, and fails', async () => {
  const compressed = gzipSync(Buffer.from('id;price\r\n1;5 \u0080\r\n2;1000\r\n', 'latin1'), { level: 0 });
  const result = await runCli([...fromStdin(), '--value', 'price', '--encoding', 'windows-1252'], {
    stdin: compressed.subarray(0, -12),
  });
  expect(result.code).toBe(1);
  expect(result.stderr).toContain('Took ";" as the separator.');
  expect(result.stderr).toContain('its gzip data is cut off');
  expect(await stored()).toEqual(new Map([['1', [Buffer.from('5 €')]]]));
});

test('import refuses a pipe in an unnamed encoding without waiting for its end', async () => {
  const { child, done } = startCli(fromStdin(), { stdin: null });
  child.stdin?.write(gzipSync(Buffer.from('id,name\n1,Zürich\n', 'latin1')));
  expect(await done).toMatchObject({ code: 1, stderr: expect.stringContaining('--encoding windows-1252') });
  expect(await stored()).toEqual(new Map());
});
