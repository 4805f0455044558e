import { hash } from 'node:crypto';
import { expect, test } from 'vitest';
import { callCli } from '../../testing/in-process.ts';

test('token prints the entry for the access file on a line of its own', async () => {
  const { stdout, stderr } = await callCli(['token', 'me', '--bucket', '*', '--may', 'read']);
  const [, entry = ''] = stderr.split('\n');
  expect(JSON.parse(entry)).toEqual({
    name: 'me',
    sha256: hash('sha256', stdout.toString().trim(), 'hex'),
    grants: [{ buckets: ['*'], may: ['read'] }],
  });
});

test.each([[], ['--may', 'admin']])('token creates no token without --bucket %s', async (...options) => {
  expect(await callCli(['token', 'me', ...options])).toEqual({
    code: 2,
    stdout: Buffer.alloc(0),
    stderr: expect.stringContaining("required option '--bucket"),
  });
});
