import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const CIRCLET = join(import.meta.dirname, '../../cli/bin/circlet.mjs');

/** Returns what the first commands would create and apply after `circlet kubernetes init DIR FLAGS` and an edit of DIR. */
export function renderGenerated(flags: string, edit?: (directory: string) => void): string {
  const directory = mkdtempSync(join(tmpdir(), 'circlet-init-'));
  try {
    execFileSync(process.execPath, [CIRCLET, 'kubernetes', 'init', directory, ...flags.split(' ')], {
      stdio: 'pipe',
    });
    edit?.(directory);
    return wholeOverlay(directory);
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** Returns an overlay's manifests, after the objects that it does not list. */
export function wholeOverlay(directory: string): string {
  const read = (path: string): string => readFileSync(join(directory, path), 'utf8');
  return [
    read('namespace.yaml'),
    ...(JSON.parse(read('secrets/saved.json')).items as object[]).map((each) => JSON.stringify(each)),
    execFileSync('kubectl', ['kustomize', directory], { encoding: 'utf8', maxBuffer: 64 * 1024 * 1024 }),
  ].join('\n---\n');
}
