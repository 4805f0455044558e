import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { callCli } from './in-process.ts';

/** Returns a path for an overlay, which is removed after the test. */
export function overlayPath(): string {
  const parent = mkdtempSync(join(tmpdir(), 'circlet-overlay-'));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  return join(parent, 'my overlay');
}

/** Runs `circlet kubernetes init`, and returns the directory. */
export async function newOverlay(flags = ''): Promise<string> {
  const directory = overlayPath();
  const args = `--registry registry.example.org ${flags}`.trim().split(' ');
  expect(await callCli(['kubernetes', 'init', directory, ...args])).toMatchObject({ code: 0 });
  return directory;
}

export function filesIn(directory: string): Record<string, string> {
  const paths = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(paths.map((path) => [relative(directory, path), readFileSync(path, 'utf8')]));
}
