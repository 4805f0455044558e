import '@circlet/shared/bin/no-fast-calls.mjs';
import { play, SCENARIOS, UsageError } from './play.ts';

const USAGE = [
  'Usage: npm run dynamo -- SCENARIO [SETTING=VALUE ...]',
  '',
  ...Array.from(SCENARIOS, ([name, { choices }]) => {
    const settings = Object.entries(choices).map(([setting, values]) => `${setting}=${values.join('|')}`);
    return `  ${name.padEnd(16)}${settings.join('  ')}`;
  }),
  '',
  'The scenarios are in simulator/src/dynamo, and docs/dynamo/README.md explains them.',
].join('\n');

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

// A reader may pipe the story into `head`, which closes the pipe early.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
});

const args = process.argv.slice(2);
try {
  if (args.length === 0 || args.includes('--help') || args.includes('-h')) print(USAGE);
  else play(args, { seed: 1, print });
} catch (error) {
  if (!(error instanceof UsageError)) throw error;
  process.stderr.write(`${error.message}\n\n${USAGE}\n`);
  process.exitCode = 2;
}
