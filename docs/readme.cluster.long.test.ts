import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isFree } from '@circlet/cluster/free-ports.ts';
import { expect, it, onTestFinished } from 'vitest';
import { NewUser } from '../scripts/new-user.case.ts';

const read = (path: string) => readFileSync(join(import.meta.dirname, '..', path), 'utf8');
const blocks = [...read('README.md').matchAll(/(?:as `([^`]+)`:\n\n)?^```(sh|js)\n(.*?)^```/gms)];

it('every command of the README works, in the order given, in a fresh clone', { timeout: 600_000 }, async ({
  skip,
}) => {
  // The commands name the default ports, and must not reach a cluster that is not this test's.
  skip(!(await isFree(8080)) || !(await isFree(8180)), 'port 8080 or 8180 is in use');
  const user = new NewUser();
  onTestFinished(() => user.leave(), 60_000);
  let [cwd, previous] = [user.cloneRepository(), ''];
  const ran = [];

  for (const [, fileName, language, text = ''] of blocks) {
    if (language === 'js') {
      writeFileSync(join(cwd, fileName!), text);
      continue;
    }
    for (const line of text.split('\n')) {
      const [command = '', comment = ''] = line.split(/(?:^| +)# /);
      if (command === '') continue;
      ran.push(command);
      if (/^npm (run )?test/.test(command)) {
        expect(read('.ci/run').split('\n')).toContain(command);
      } else if (comment.startsWith('keeps running')) {
        await user.interruptAll();
        await user.start(command, cwd, /serving at/);
      } else {
        // Each command has a shell of its own, so the directories are carried from one to the next.
        const script = `OLDPWD='${previous}'; curl() { command curl -sS --fail-with-body "$@"; }; ${command} || exit; printf '\\0%s\\0%s' "$PWD" "$OLDPWD"`;
        const { stdout, stderr } = await user.run(script, cwd);
        const [printed = '', ...directories] = stdout.split('\0');
        [cwd = '', previous = ''] = directories;
        if (comment.startsWith('prints: '))
          expect(printed.trim(), command).toBe(comment.slice('prints: '.length));
        expect(stderr, command).not.toMatch(/EBADENGINE|Warning/);
      }
    }
  }
  expect(ran.length).toBeGreaterThan(25);
});
