import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { runSteps } from './run-steps.ts';

// The steps' own "FAILED" would look like a failure of these tests.
beforeEach(() => void vi.spyOn(process.stdout, 'write').mockReturnValue(true));

const step = (name: string, script: string) => ({ name, command: ['sh', '-c', script] });
const audit = (script: string) => ({ ...step('audit', script), ifUndecided: 'NOT AUDITED' });
const resultsIn = (table: string) =>
  table
    .split('\n')
    .slice(2, -1)
    .map((row) => row.split(/ *\| */)[2]);

it.each([
  [0, ['passed', 'passed'], [step('a', 'true'), audit('true')]],
  [2, ['passed', 'NOT AUDITED'], [step('a', 'true'), audit('exit 2')]],
  [1, ['passed', 'FAILED'], [step('a', 'true'), audit('exit 1')]],
  [1, ['FAILED', 'NOT AUDITED'], [step('a', 'exit 2'), audit('exit 2')]],
  [1, ['FAILED', 'passed'], [step('a', 'kill -KILL $$'), audit('true')]],
])('verify exits with %i when the results of its steps are %j', async (exitCode, results, lane) => {
  const outcome = await runSteps([[lane]], {});
  expect(outcome.exitCode).toEqual(exitCode);
  expect(resultsIn(outcome.table)).toEqual(results);
});

it("the lanes of one of verify's stages run side by side, and the next stage waits for all of them", async () => {
  const stages = [
    [
      [step('writer', 'echo hello >$DIR/pipe')],
      [step('reader', 'timeout 20 cat $DIR/pipe >$DIR/read'), step('then', 'cp $DIR/read $DIR/copy')],
    ],
    [[step('last', 'grep hello $DIR/copy')]],
  ];
  const { exitCode } = await runSteps([[[step('first', 'mkfifo $DIR/pipe')]], ...stages], {
    DIR: temporaryFolder(),
  });
  expect(exitCode).toBe(0);
});

it("a signal to verify alone also interrupts the children of a step's command", async () => {
  const interrupted = join(temporaryFolder(), 'interrupted');
  const child = `process.on('SIGINT', () => { fs.writeFileSync(process.argv[1], ''); process.exit(); });
    setTimeout(() => {}, 30_000); console.log('is ready');`;
  const command = ['sh', '-c', '"$0" -e "$1" "$2"; true', process.execPath, child, interrupted];
  const program = `const { runLabelled } = await import(${JSON.stringify(join(import.meta.dirname, 'run-labelled.ts'))});
    await runLabelled('', ${JSON.stringify(command)});`;
  const verify = spawn(process.execPath, ['-e', program]);
  onTestFinished(() => void verify.kill());
  await once(verify.stdout, 'data');
  verify.kill('SIGTERM');
  await expect.poll(() => existsSync(interrupted)).toBe(true);
});
