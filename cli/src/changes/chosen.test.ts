import { expect, test } from 'vitest';
import type { CommitResult } from '../support/admin.ts';
import { CircletError } from '@circlet/client/index.ts';
import { useVirtualTime } from '../../testing/virtual-time.ts';
import { EXIT } from '../output/exit-codes.ts';
import { untilChosen } from './chosen.ts';

useVirtualTime();

const proposed: CommitResult = { status: 'proposed', digest: 'd' };
const chosen: CommitResult = { status: 'chosen', digest: 'd', epoch: 8 };

/** Runs `untilChosen` against scripted responses. The last one repeats for ever. */
function script(...responses: (CommitResult | Error)[]) {
  const beganMs = performance.now();
  const attempt = async (): Promise<CommitResult> => {
    const next = (responses.length > 1 ? responses.shift() : responses[0]) ?? proposed;
    if (next instanceof Error) throw next;
    return await Promise.resolve(next);
  };
  return { done: untilChosen(attempt), passed: () => performance.now() - beganMs };
}

test('a commit is retried through lost responses and outages until the change is chosen', async () => {
  const lost = new CircletError('lost', { code: 'no_response', retryable: true });
  const gone = new CircletError('gone', { code: 'unreachable', retryable: true });
  const { done, passed: elapsedMs } = script(lost, gone, proposed, chosen);
  expect(await done).toEqual(chosen);
  expect(elapsedMs()).toBe(1_500);
});

test('a commit fails at once if its first request reaches no coordinator', async () => {
  const { done, passed: elapsedMs } = script(
    new CircletError('gone', { code: 'unreachable', retryable: true }),
    chosen,
  );
  await expect(done).rejects.toThrow('gone');
  expect(elapsedMs()).toBe(0);
});

test('a commit gives up after 60 s without claiming that the change failed', async () => {
  const { done, passed: elapsedMs } = script(proposed);
  await expect(done).rejects.toMatchObject({
    exit: EXIT.unavailable,
    message: expect.stringContaining('It may still be chosen: run the same command again.'),
  });
  expect(elapsedMs()).toBe(60_000);
  const lost = script(proposed, new CircletError('lost', { code: 'no_response', retryable: true }));
  await expect(lost.done).rejects.toThrow('lost');
  expect(lost.passed()).toBe(60_000);
});
