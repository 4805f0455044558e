import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { checkFile } from '@circlet/coordinator/reconcile/module-process.ts';
import { expect, it } from 'vitest';

const page = readFileSync(join(import.meta.dirname, 'concepts/reconciliation.md'), 'utf8');
const modules = [...page.matchAll(/^```ts\n(.*?)^```/gms)].map(([, source = '']) => source);

it('checking each module on the reconciliation page gives the verdict that the page shows', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'circlet-reconciliation-'));
  const verdicts: string[] = [];
  for (const source of modules) {
    const file = join(directory, 'wishlist.ts');
    writeFileSync(file, source);
    const verdict = await checkFile(file);
    verdicts.push(
      'refused' in verdict ? verdict.refused : `in ${verdict.cases} cases (${verdict.merges} merges).`,
    );
  }
  rmSync(directory, { recursive: true });
  expect(verdicts).toHaveLength(2);
  for (const text of verdicts) expect(page).toContain(text);
});
