import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { drawPlan } from './draw-plan.ts';
import { runPlan } from './run-plan.ts';

/**
 * Seeds of the swarm: clusters, clients and faults drawn from each, on real SQLite, with every invariant checked. One that
 * fails is run again, with its story, by `npm run sim -- --seed SEED --story`.
 */
describe('whatever happens, no acknowledged write is lost, none comes back, and siblings are exact', () => {
  it.each([
    ['a coordinator acknowledges a write as it stops', 922_004],
    ['a coordinator answers a read as it stops', 922_140],
    [
      'an old owner drops its row before the last answer reaches a coordinator that is an epoch behind',
      1_006_577,
    ],
    ['a disk is lost while half a pair has the write', 928_394],
    ['an owner is asked for a row that has gone bad', 939_693],
    ['a row that has gone bad is in the part of a log that is cut off', 954_825],
    ['a read of a dead coordinator is delivered again while its next life has one of that number', 948_730],
    ['a row goes bad in a backup that is outdated', 953_095],
    ['a disk that was put back is read alone, while a hint for it has what it forgot', 1_016_119],
    ['the same beside an owner that had missed the write', 1_016_689],
    ['a backup is due of a disk that has only just been restored', 1_017_448],
    ['a disk is lost while the others drop what a round has found dead', 941_874],
    [
      'a session has seen a write that nobody acknowledged, and its only copy is lost before a reap round',
      1_777,
    ],
  ])('and when %s (seed %i)', { timeout: 60_000 }, (_, seed) => {
    expect(runPlan(drawPlan(seed)).violations).toEqual([]);
  });

  it('and frames that are hours old change nothing (seed 1112)', { timeout: 120_000 }, () => {
    const plan = drawPlan(1_112);
    expect(plan.busyMs).toBeGreaterThan(3_600_000);
    expect(runPlan(plan).violations).toEqual([]);
  });

  it('and the time to converge is not how long equal owners are watched afterwards (seed 925014)', () => {
    const plan = drawPlan(925_014);
    const { convergedMs, virtualMs } = runPlan(plan);
    expect(virtualMs - plan.busyMs).toBeGreaterThan(50_000);
    expect(convergedMs).toBeLessThan(10_000);
  });

  it('and what a reap round took away is not counted as replaced by writes of unknown outcome (seed 925012)', () => {
    expect(runPlan(drawPlan(925_012)).excusedByUnknown).toBe(0);
  });

  it('and two processes do the same with a seed', async () => {
    const main = fileURLToPath(new URL('../campaign/main.ts', import.meta.url));
    const run = () => promisify(execFile)(process.execPath, [main, '--seed', '7']);
    const [one, other] = await Promise.all([run(), run()]);
    expect(one.stdout).toMatch(/\ntrace [0-9a-f]{16}\n$/);
    expect(other.stdout).toBe(one.stdout);
  });

  it('and the same seed makes the same things happen, others others', () => {
    for (const seed of [7, 8, 9]) expect(runPlan(drawPlan(seed))).toEqual(runPlan(drawPlan(seed)));
    expect(runPlan(drawPlan(7)).trace).not.toBe(runPlan(drawPlan(8)).trace);
  });

  it('and a story is told of it without changing it', () => {
    const lines: string[] = [];
    const told = runPlan(drawPlan(7), { story: (line) => lines.push(line) });
    expect(told).toEqual(runPlan(drawPlan(7)));
    expect(lines.length).toBeGreaterThan(20);
    expect(lines).toEqual(lines.toSorted((a, b) => Number.parseFloat(a) - Number.parseFloat(b)));
  });
});
