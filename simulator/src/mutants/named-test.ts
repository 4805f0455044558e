import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import type { NamedTest } from './mutant.ts';

const ROOT = join(import.meta.dirname, '../../..');

/** The part of Vitest's JSON report that is used. */
interface Report {
  readonly testResults: readonly {
    readonly assertionResults: readonly { readonly title: string; readonly status: string }[];
  }[];
}

/** Runs one test, with a mutant if one is named. `missing` also covers a file that fails to load. */
export async function runNamedTest(
  { file, title }: NamedTest,
  mutant?: string,
): Promise<'passed' | 'failed' | 'missing'> {
  const folder = mkdtempSync(join(tmpdir(), 'circlet-mutant-'));
  const output = join(folder, 'report.json');
  const pattern = title.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&');
  const args = ['run', file, '-t', pattern, '--reporter=json', `--outputFile=${output}`];
  const vitest = spawn(process.execPath, [join(ROOT, 'node_modules/vitest/vitest.mjs'), ...args], {
    cwd: ROOT,
    env: { ...process.env, CIRCLET_MUTANT: mutant },
    stdio: 'ignore',
  });
  try {
    await once(vitest, 'close').finally(atExit(() => vitest.kill('SIGINT')));
    const { testResults } = JSON.parse(readFileSync(output, 'utf8')) as Report;
    const found = testResults.flatMap((each) => each.assertionResults).find((each) => each.title === title);
    return found?.status === 'passed' || found?.status === 'failed' ? found.status : 'missing';
  } finally {
    rmSync(folder, { recursive: true });
  }
}
