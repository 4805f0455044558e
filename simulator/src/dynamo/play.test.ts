import { describe, expect, it } from 'vitest';
import { SCENARIOS, storyOf, UsageError } from './play.ts';

describe.each([...SCENARIOS])('the scenario %s', (name, { choices }) => {
  const combinations = Object.entries(choices).reduce<readonly string[]>(
    (lines, [setting, values]) =>
      lines.flatMap((line) => values.map((value) => `${line} ${setting}=${value}`)),
    [name],
  );

  it.each(combinations)('%s reaches its ending, and tells the same story for another seed', (line) => {
    expect(storyOf(line.split(' '), 2)).toBe(storyOf(line.split(' '), 1));
  });
});

it.each([
  ['paxos', 'There is no scenario "paxos".'],
  ['ring W=2', 'This scenario has no setting "W".'],
  ['sloppy-quorums w=4', 'W must be one of 1, 2, 3.'],
  ['sloppy-quorums W', 'W must be one of 1, 2, 3.'],
])('the command line "%s" is refused with its cause', (line, message) => {
  expect(() => storyOf(line.split(' '))).toThrow(new UsageError(message));
});
