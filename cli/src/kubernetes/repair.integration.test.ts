import { expect, test } from 'vitest';
import { callCli } from '../../testing/in-process.ts';
import { newOverlay } from '../../testing/overlay.ts';

test('kubernetes recover puts the claims or a restore before the apply of an overlay with secrets', async () => {
  expect(await callCli(['kubernetes', 'recover', await newOverlay()])).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('First recreate the claims or set up a restore'),
  });
});

test('kubernetes replace prints only the failure and its cause if kubectl fails', async () => {
  expect(await callCli(['kubernetes', 'replace', await newOverlay(), 'storage-1'])).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/^circlet: nothing was changed, because "kubectl .*" failed: .+\n$/),
  });
});
