import { hash } from 'node:crypto';
import { expect, test } from 'vitest';
import { callCli } from '../../testing/in-process.ts';

test('token prints the entry for the access file on a line of its own', async () => {
  const { stdout, stderr } = await callCli(['token', 'me', '--may', 'read']);
  const [, entry = ''] = stderr.split('\n');
  expect(JSON.parse(entry)).toEqual({
    name: 'me',
    sha256: hash('sha256', stdout.toString().trim(), 'hex'),
    grants: [{ buckets: ['*'], may: ['read'] }],
  });
});
