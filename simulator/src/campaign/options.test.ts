import { describe, expect, it } from 'vitest';
import { HELP, readOptions } from './options.ts';

describe('the options of npm run sim', () => {
  it('without options, npm run sim is a campaign of the first 200 seeds', () => {
    expect(readOptions([])).toMatchObject({
      kind: 'campaign',
      from: 1,
      seeds: 200,
      ledger: 'default',
      again: false,
    });
    expect(readOptions(['--from', '500', '--seeds', '3', '--jobs', '4', '--no-ledger', '--again'])).toEqual({
      kind: 'campaign',
      from: 500,
      seeds: 3,
      seconds: undefined,
      jobs: 4,
      ledger: 'none',
      again: true,
    });
  });

  it('--seconds without --seeds limits a campaign only by time', () => {
    expect(readOptions(['--seconds', '60'])).toMatchObject({ seconds: 60, seeds: undefined });
    expect(readOptions(['--seconds', '60', '--seeds', '9'])).toMatchObject({ seconds: 60, seeds: 9 });
  });

  it('--seed and --plan select a single run', () => {
    const plain = { kind: 'one', story: false, minimiseRuns: undefined };
    expect(readOptions(['--seed', '0'])).toEqual({ ...plain, source: { seed: 0 } });
    expect(readOptions(['--plan', 'a.json', '--story'])).toEqual({
      ...plain,
      source: { file: 'a.json' },
      story: true,
    });
    expect(readOptions(['--seed', '7', '--minimise'])).toMatchObject({ minimiseRuns: 1000 });
    expect(readOptions(['--seed', '7', '--minimise', '--runs', '50'])).toMatchObject({ minimiseRuns: 50 });
  });

  it.each([
    [['--sed', '1'], "Unknown option '--sed'."],
    [['seven'], "Unexpected argument 'seven'."],
    [['--seed'], "Option '--seed <value>' argument missing."],
    [['--seed', 'x'], "--seed takes an integer of at least 0, not 'x'."],
    [['--seed', '-1'], '--seed needs a value that does not begin with a dash.'],
    [['--jobs', '0'], "--jobs takes an integer of at least 1, not '0'."],
    [['--story'], '--story needs --seed or --plan.'],
    [['--seed', '1', '--seeds', '2'], '--seeds is for campaigns and cannot be used with --seed or --plan.'],
    [['--seed', '1', '--plan', 'a'], '--seed and --plan cannot be used together.'],
    [['--seed', '1', '--runs', '5'], '--runs needs --minimise.'],
    [['--bench', '--seed', '1'], '--seed cannot be used with --bench.'],
    [['--ledger', 'a', '--no-ledger'], '--ledger and --no-ledger cannot be used together.'],
  ])('the arguments %j are refused with a one-sentence error', (args, sentence) => {
    expect(() => readOptions(args)).toThrow(new RegExp(`^${sentence.replaceAll(/[.<>]/g, String.raw`\$&`)}`));
    expect(() => readOptions(args)).not.toThrow(/\n/);
  });

  it('the help lists every option', () => {
    expect(readOptions(['--seed', '1', '--help'])).toEqual({ kind: 'help' });
    for (const name of [
      'seeds',
      'from',
      'seconds',
      'jobs',
      'ledger',
      'no-ledger',
      'again',
      'seed',
      'plan',
      'story',
      'minimise',
      'runs',
      'bench',
    ]) {
      expect(HELP).toContain(`--${name} `);
    }
  });
});
