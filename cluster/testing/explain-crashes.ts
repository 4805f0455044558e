import { existsSync, readFileSync } from 'node:fs';
import { afterEach, beforeAll } from 'vitest';
import { type Crash, crashChannel } from '../src/log-channel.ts';

/**
 * Vitest runs this before each test file. A pod that crashes shows only as a refused connection, and its log is removed with
 * the cluster. So a test that fails also reports the crashes of its file. Some tests provoke one, so it is no failure itself.
 */
const LAST_LINES = 20;
const reports: string[] = [];

function record(message: unknown): void {
  const { pod, cause, logFile } = message as Crash;
  if (!existsSync(logFile)) return;
  const lines = readFileSync(logFile, 'utf8').trimEnd().split('\n').slice(-LAST_LINES);
  const unstructured = lines.filter((line) => !line.startsWith('{'));
  reports.push(
    [`${pod} ended with ${cause}:`, ...(unstructured.length > 0 ? unstructured : lines)].join('\n'),
  );
}

beforeAll(() => {
  crashChannel.subscribe(record);
  return () => void crashChannel.unsubscribe(record);
});

afterEach(({ task }) => {
  if (task.result?.state === 'fail' && reports.length > 0) throw new Error(reports.splice(0).join('\n'));
});
