import { spawnSync } from 'node:child_process';
import { findProgram } from './ensure-programs.ts';

/** `npm run lint:workflows`: exits with 1 if actionlint finds a fault in the workflows, and with 2 if it is missing. */
const actionlint = findProgram('actionlint');
if (actionlint === undefined) {
  process.stderr.write('NOT CHECKED: actionlint is missing. "npm run verify -- programs" installs it.\n');
  process.exitCode = 2;
} else if (spawnSync(actionlint, { stdio: 'inherit' }).status !== 0) {
  process.exitCode = 1;
}
