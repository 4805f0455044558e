import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeEach, describe, expect, it } from 'vitest';
import { campaign, type CampaignOptions } from './campaign.ts';
import { read } from './ledger-file.ts';

describe('campaigns', () => {
  let path = '';
  beforeEach(() => {
    path = join(temporaryFolder(), 'ledger.jsonl');
  });

  async function runCampaign(options: Partial<CampaignOptions>) {
    const lines: string[] = [];
    const passed = await campaign({
      from: 1,
      seeds: 20,
      seconds: undefined,
      jobs: 2,
      ledger: { path, commit: 'c0ffee' },
      again: false,
      worker: new URL('../../testing/fake-worker.ts', import.meta.url),
      print: (line) => lines.push(line),
      progress: { write: () => true },
      interrupt: new AbortController().signal,
      ...options,
    });
    return { passed, text: lines.join('\n') };
  }

  it('a campaign prints the totals of its seeds', async () => {
    const { passed, text } = await runCampaign({ seeds: 30 });
    expect(passed).toBe(true);
    expect(text).toMatch(/^seeds +30$/m);
    expect(text).toMatch(/^simulated hours +0.50$/m);
    expect(text).toMatch(/^operations +3 000$/m);
    expect(text).toMatch(/^ {2}succeeded +2 700$/m);
    expect(text).toMatch(/^ {2}crash +60$/m);
    expect(text).toMatch(/^convergence, median +0.15 s$/m);
    expect(text).toMatch(/^convergence, p99 +0.30 s$/m);
    expect(text).toMatch(/^failing seeds +0$/m);
  });

  it('a campaign skips the seeds in its ledger, unless --again is given', async () => {
    await runCampaign({ seeds: 15 });
    const more = await runCampaign({ seeds: 25 });
    expect(more.text).toContain(`15 of 25 seeds are in ${path} (--again reruns them)`);
    expect(more.text).toMatch(/this run +whole ledger\nseeds +10 +25$/m);
    const none = await runCampaign({ seeds: 25 });
    expect(none.text).toContain(`25 of 25 seeds are in ${path}: nothing to run`);
    const again = await runCampaign({ seeds: 5, again: true });
    expect(again.text).toMatch(/^seeds +5 +30$/m);
    const other = await runCampaign({ seeds: 5, ledger: { path, commit: 'decade' } });
    expect(other.text).toMatch(/^seeds +5$/m);
  });

  it('a campaign prints each failing seed with the command to rerun it, even from the ledger', async () => {
    const sentence =
      'seed 1003 violates I3 (and I5): key-1 lost a write of seed 1003\n  npm run sim -- --seed 1003';
    const first = await runCampaign({ from: 1001, seeds: 6 });
    expect(first.passed).toBe(false);
    expect(first.text).toContain(sentence);
    expect(first.text).toContain('seed 1005 violates sound: an internal error\n  npm run sim -- --seed 1005');
    expect(first.text).toMatch(/^failing seeds +2\n {2}I3 +1\n {2}I5 +1\n {2}sound +1$/m);
    const known = await runCampaign({ from: 1001, seeds: 6 });
    expect(known.passed).toBe(false);
    expect(known.text).toContain(sentence);
    const behind = await runCampaign({ from: 1006, seeds: 1 });
    expect(behind.passed).toBe(true);
  });

  it('an interrupted campaign records its finished seeds and resumes from there', async () => {
    const interrupt = new AbortController();
    const lines: string[] = [];
    const print = (line: string) => {
      lines.push(line);
      if (line.startsWith('seed 1003')) interrupt.abort();
    };
    await runCampaign({ from: 1001, seeds: 1000, jobs: 1, interrupt: interrupt.signal, print });
    expect(lines.at(-1)).toBe(`Interrupted. Finished seeds are in ${path}: run the same command to resume.`);
    // Results that arrived before the worker died are recorded too.
    const [entry, ...others] = read(path);
    expect(others).toEqual([]);
    expect(entry).toMatchObject({ from: 1001, seeds: (entry?.to ?? 0) - 1000 });
    expect(entry?.seeds).toBeGreaterThanOrEqual(3);
    const rest = await runCampaign({ from: 1001, seeds: 3 });
    expect(rest.text).toContain('3 of 3 seeds are in ');
    const beyond = await runCampaign({ from: 3001, seeds: 4 });
    expect(beyond.text).not.toContain(' are in ');
  });

  it('a campaign starts no seeds after its time limit', async () => {
    const { text } = await runCampaign({
      from: 2001,
      seeds: undefined,
      seconds: 1,
      jobs: 1,
      ledger: undefined,
    });
    const [, seeds] = /^seeds +(\d+)$/m.exec(text) ?? [];
    expect(Number(seeds ?? 0)).toBeLessThan(12);
  });

  it('a campaign that is interrupted before its first seed says that none was run', async () => {
    const interrupt = AbortSignal.abort();
    const { text } = await runCampaign({ interrupt });
    expect(text).toMatch(/^No seed was run\.\nInterrupted\. /);
  });
});
