import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { drawPlan, drawUnwatchedPlan } from './draw-plan.ts';
import { runPlan } from './run-plan.ts';

/**
 * Seeds that reach a rare situation, run on real SQLite with every invariant checked. To see the story of one
 * that fails, run `npm run sim -- --seed SEED --story`.
 */
describe('selected seeds', () => {
  it('replaying frames that are hours old violates no invariant (seed 1112)', { timeout: 120_000 }, () => {
    const plan = drawPlan(1_112);
    expect(plan.busyMs).toBeGreaterThan(3_600_000);
    expect(
      plan.steps.some((step) => step.kind === 'fault' && step.fault === 'replay' && step.atMs > 3_600_000),
    ).toBe(true);
    const { violations, faults } = runPlan(plan);
    expect(faults.replay).toBeGreaterThan(0);
    expect(violations).toEqual([]);
  });

  it.for([
    ['a restarted lead that stores its own early dot as a copy', 731_001_695],
    ['a corrupt row of the only owner, during a cancelled rise of N,', 731_001_743],
    ['a watch that deletes an expired value while the owners are compared', 743_000_857],
    ['coordinators that take different nodes for slow after the faults', 743_000_203],
    ['a holder of hints that is frozen during a move', 743_001_171],
    ['a commit that begins just before its deadline', 743_000_139],
    ['a node that is removed after its disk was rolled back', 744_000_677],
    ['an owner of a busy row that restarts just after a reap round', 744_001_675],
    ['a put with a short timeout, behind the backlog of a frozen coordinator,', 751_000_893],
    ['a hint that arrives behind the cursor of a slow pass, during a move,', 751_000_978],
    ['a sequenced id that returns to a busy row after its run was removed', 751_001_038],
    ['a numbered id that returns to a busy row after the id that settled it was removed', 751_001_292],
    ['a read of all owners at the moment when one ends its recovery', 751_001_622],
    ['an owner whose busy row is suspect when a reap round ends', 813_307_252],
    ['a ninth write of a key whose other writes wait for two absent owners', 813_311_080],
  ] as const)('%s violates no invariant (seed %i)', { timeout: 120_000 }, ([, seed]) => {
    expect(runPlan(drawPlan(seed)).violations).toEqual([]);
  });

  it('the convergence time excludes the later check that anti-entropy goes quiet (seed 925014)', () => {
    const plan = drawUnwatchedPlan(925_014);
    const { convergedMs, virtualMs } = runPlan(plan);
    expect(virtualMs - plan.busyMs).toBeGreaterThan(50_000);
    expect(convergedMs).toBeLessThan(10_000);
  });

  it('two processes give the same output for the same seed', async () => {
    const main = fileURLToPath(new URL('../campaign/main.ts', import.meta.url));
    const run = () => promisify(execFile)(process.execPath, [main, '--seed', '7']);
    const [one, other] = await Promise.all([run(), run()]);
    expect(one.stdout).toMatch(/\ntrace [0-9a-f]{16}\n$/);
    expect(other.stdout).toBe(one.stdout);
  });

  it('the same seed gives the same outcome, and another seed gives a different trace', () => {
    for (const seed of [7, 8, 9]) expect(runPlan(drawPlan(seed))).toEqual(runPlan(drawPlan(seed)));
    expect(runPlan(drawPlan(7)).trace).not.toBe(runPlan(drawPlan(8)).trace);
  });

  it('recording the story of a run does not change its outcome', () => {
    const lines: string[] = [];
    const narrated = runPlan(drawPlan(7), { story: (line) => lines.push(line) });
    expect(narrated).toEqual(runPlan(drawPlan(7)));
    expect(lines.length).toBeGreaterThan(20);
    expect(lines).toEqual(lines.toSorted((a, b) => Number.parseFloat(a) - Number.parseFloat(b)));
  });
});
