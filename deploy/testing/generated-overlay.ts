import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const CIRCLET = join(import.meta.dirname, '../../cli/bin/circlet.mjs');

/** Returns what `kubectl apply -k` would apply after `circlet kubernetes init DIR FLAGS` and an edit of DIR. */
export function renderGenerated(flags: string, edit?: (directory: string) => void): string {
  const directory = mkdtempSync(join(tmpdir(), 'circlet-init-'));
  try {
    execFileSync(process.execPath, [CIRCLET, 'kubernetes', 'init', directory, ...flags.split(' ')], {
      stdio: 'pipe',
    });
    edit?.(directory);
    return execFileSync('kubectl', ['kustomize', directory], {
      encoding: 'utf8',
      maxBuffer: 64 * 1024 * 1024,
    });
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** An edit that makes the output like that in rendered/. The schemas reject base64 that kustomize has wrapped. */
export function emptySecrets(directory: string): void {
  for (const name of readdirSync(join(directory, 'secrets')))
    writeFileSync(join(directory, 'secrets', name), '');
}
