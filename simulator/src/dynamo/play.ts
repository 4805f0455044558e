import { gossip } from './gossip.ts';
import { hintedHandoff } from './hinted-handoff.ts';
import { merkleTrees } from './merkle-trees.ts';
import { readRepair } from './read-repair.ts';
import { ring } from './ring.ts';
import type { Scenario, Stage } from './scenario.ts';
import { siblings } from './siblings.ts';
import { sloppyQuorums } from './sloppy-quorums.ts';

export const SCENARIOS: ReadonlyMap<string, Scenario> = new Map<string, Scenario>([
  ['ring', ring],
  ['siblings', siblings],
  ['sloppy-quorums', sloppyQuorums],
  ['hinted-handoff', hintedHandoff],
  ['read-repair', readRepair],
  ['merkle-trees', merkleTrees],
  ['gossip', gossip],
]);

export class UsageError extends Error {}

/** Plays the scenario of a command line such as `sloppy-quorums W=3`. */
export function play([name = '', ...changes]: readonly string[], stage: Stage): void {
  const scenario = SCENARIOS.get(name);
  if (scenario === undefined) throw new UsageError(`There is no scenario "${name}".`);
  const settings = settingsOf(scenario, changes);
  const shown = Object.entries(settings).map(([setting, value]) => `${setting}=${value}`);
  stage.print(`${scenario.title}, with ${shown.join(' ')}`);
  scenario.play(stage, settings);
}

export function storyOf(args: readonly string[], seed = 1): string {
  const lines: string[] = [];
  play(args, { seed, print: (line) => lines.push(line) });
  return lines.join('\n');
}

/** Checks the file's own settings too, because readers edit those. */
function settingsOf({ settings, choices }: Scenario, changes: readonly string[]): Scenario['settings'] {
  const chosen = { ...settings };
  for (const change of [...Object.entries(settings).map((entry) => entry.join('=')), ...changes]) {
    const [typed = '', text] = change.split('=');
    const setting = Object.entries(choices).find(([name]) => name.toLowerCase() === typed.toLowerCase());
    if (setting === undefined) throw new UsageError(`This scenario has no setting "${typed}".`);
    const [name, values] = setting;
    const value = values.find((each) => String(each) === text);
    if (value === undefined) throw new UsageError(`${name} must be one of ${values.join(', ')}.`);
    chosen[name] = value;
  }
  return chosen;
}
