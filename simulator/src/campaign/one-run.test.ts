import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeEach, describe, expect, it } from 'vitest';
import { fakeClientStep, fakeCrash, fakeOutcome, fakePlan } from '../../testing/fakes.ts';
import { oneRun, type RunPlan } from './one-run.ts';
import { readPlan } from './plan-file.ts';

const plan = fakePlan(7, [fakeClientStep(1), fakeClientStep(2), fakeCrash(300, 'n4')]);

/** A fake run that fails if the plan has a fault. */
const runPlan: RunPlan = ({ seed, steps }, { story } = {}) => {
  story?.(`       0.300 s  ${steps.length} steps`);
  const fails = steps.some(({ kind }) => kind === 'fault');
  return fakeOutcome(seed, fails ? [{ invariant: 'I3', atMs: 1234, what: 'key-1 lost a write' }] : []);
};

describe('single runs', () => {
  let folder = '';
  let failureFile = '';
  beforeEach(() => {
    folder = temporaryFolder();
    failureFile = join(folder, 'failures', 'seed-7.json');
  });

  function runOne(input = plan, changes: { story?: boolean; minimiseRuns?: number } = {}) {
    const lines: string[] = [];
    const print = (line: string) => lines.push(line);
    const options = {
      story: false,
      isPart: false,
      minimiseRuns: undefined,
      failureFile,
      print,
      progress: () => {},
      ...changes,
    };
    return { passed: oneRun(input, runPlan, options), text: lines.join('\n') };
  }

  it('a single run prints the plan, the outcome and the trace', () => {
    const { passed, text } = runOne();
    expect(passed).toBe(false);
    expect(text).toBe(
      [
        'seed 7',
        'cluster     7 storage nodes in 3 zones, 3 coordinators, N=3, 16 vnodes',
        'limits      100 hinted keys of 10 000 bytes, 8 siblings, 64 requests',
        'repair      by reads and hints only',
        'clocks      1000 ms apart, drift 200 ppm',
        'network     hop 1 ms, loss 1 %, duplicated 1 %, delayed 1 % by up to 500 ms',
        'load        8 clients, 8 keys, 2 operations and 1 faults within 1000.0 s',
        'operations  100, of which 90 succeeded: written 60, found 40',
        'faults      crash 2, freeze 1',
        'simulated   60.0 s; converged 0.07 s after the last fault',
        'excused     1 acknowledged writes that only writes of unknown outcome superseded',
        'violations  1',
        '      1.23 s  I3: key-1 lost a write',
        'trace 0123456789abcdef',
      ].join('\n'),
    );
  });

  it('a single run prints its story only with --story', () => {
    expect(runOne().text).not.toContain('3 steps');
    expect(runOne(plan, { story: true }).text).toContain('0.300 s  3 steps\noperations');
  });

  it('--minimise shrinks a failing plan, prints its story, and saves a file that reproduces it', () => {
    const { passed, text } = runOne(plan, { minimiseRuns: 100 });
    expect(passed).toBe(false);
    expect(text).toContain('1 steps');
    expect(text).toContain(`npm run sim -- --plan ${failureFile} --story`);
    const small = readPlan(failureFile);
    expect(small.steps).toHaveLength(1);
    expect(runOne(small).passed).toBe(false);
  });

  it('--minimise shrinks nothing when the plan passes', () => {
    const { passed, text } = runOne(fakePlan(7), { minimiseRuns: 100 });
    expect(passed).toBe(true);
    expect(text).toContain('The plan passes, so there is nothing to shrink.');
    expect(existsSync(failureFile)).toBe(false);
  });

  it('an invalid plan file gives a one-sentence error', () => {
    const file = join(folder, 'x.json');
    expect(() => readPlan(file)).toThrow(
      `${file} cannot be read (ENOENT): check the path that --minimise printed.`,
    );
    writeFileSync(file, '{');
    expect(() => readPlan(file)).toThrow(`${file} is not JSON: give a file that --minimise wrote.`);
    writeFileSync(file, '{"seed":1,"steps":[]}');
    expect(() => readPlan(file)).toThrow(
      `${file} has no shape, network, busyMs: give a file that --minimise wrote.`,
    );
    const { shape, ...rest } = fakePlan(1);
    const readWith = (changed: object) => {
      writeFileSync(file, JSON.stringify({ ...rest, shape: { ...shape, ...changed } }));
      return readPlan(file);
    };
    expect(readWith({})).toEqual(fakePlan(1));
    expect(() => readWith({ storage: 0, drift: 'much' })).toThrow(
      `${file} has invalid shape.storage, shape.drift: give a file that --minimise wrote.`,
    );
    writeFileSync(file, JSON.stringify({ ...rest, shape: {} }));
    expect(() => readPlan(file)).toThrow('has invalid shape.storage, shape.coordinators, ');
  });
});
