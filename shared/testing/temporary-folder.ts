import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, onTestFinished, TestRunner } from 'vitest';
import { scratchRoot } from './scratch-root.ts';

/** The tests check which calls are made, not the disk underneath. */
const ROOT = realpathSync(scratchRoot());

/** Creates a folder that is removed after the running test or, outside a test, after the file's tests. */
export function temporaryFolder(): string {
  const folder = mkdtempSync(join(ROOT, 'circlet-'));
  const afterwards = TestRunner.getCurrentTest() === undefined ? afterAll : onTestFinished;
  afterwards(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}
