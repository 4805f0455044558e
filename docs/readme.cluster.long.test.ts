import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isFree } from '@circlet/cluster/free-ports.ts';
import { expect, it, onTestFinished } from 'vitest';
import { NewUser } from '../tools/testing/new-user.ts';
import { FAILURE_COMMANDS, README_COMMANDS, runReadmeCommand } from './readme-commands.ts';

it('every command of the README and of "Try a failure" works in a fresh clone, in the order given', {
  timeout: 600_000,
}, async ({ skip }) => {
  // The commands use the default ports, so skip rather than send them to another cluster.
  skip(!(await isFree(8080)) || !(await isFree(8180)), 'port 8080 or 8180 is in use');
  const user = new NewUser();
  // Deleting the clone's node_modules can take over a minute on a busy disk.
  onTestFinished(() => user.leave(), 300_000);
  const clone = user.cloneRepository();
  const commands = [...README_COMMANDS, ...FAILURE_COMMANDS];
  expect(commands.length).toBeGreaterThan(10);

  for (const line of commands) {
    const { command } = line;
    if (command === 'npm test') {
      // Running the tests from here would recurse, so check that CI runs the command instead.
      expect(readFileSync(join(import.meta.dirname, '../.ci/run'), 'utf8')).toContain(`${command}\n`);
    } else if (line.keepsRunning) {
      await user.interruptAll();
      await user.start(command, clone, /serving at/);
    } else await runReadmeCommand(user, clone, line);
  }
});
