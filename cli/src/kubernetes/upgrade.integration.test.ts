import { hash } from 'node:crypto';
import { appendFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { callCli } from '../../testing/in-process.ts';
import { filesIn, newOverlay } from '../../testing/overlay.ts';

const BASE = 'kustomize/base/kustomization.yaml';
const upgrade = (...args: string[]) => callCli(['kubernetes', 'upgrade', ...args]);
const edit = (path: string, change: (text: string) => string) =>
  writeFileSync(path, change(readFileSync(path, 'utf8')));

test("kubernetes upgrade replaces an earlier release's manifests and tags, and keeps the user's edits and secrets", async () => {
  const directory = await newOverlay();
  appendFileSync(join(directory, 'kustomization.yaml'), '# Mine.\n');
  const current = filesIn(directory);
  edit(join(directory, 'kustomization.yaml'), (text) => text.replaceAll(`"${manifest.version}"`, '0.0.1'));
  // As git checks it out on Windows.
  writeFileSync(join(directory, 'upstream', BASE), 'old\r\n');
  writeFileSync(join(directory, 'upstream/gone.yaml'), 'old\n');
  edit(join(directory, 'upstream/release.json'), (text) => {
    const old = hash('sha256', 'old\n', 'hex');
    return JSON.stringify({
      version: '0.0.1',
      sha256: { ...JSON.parse(text).sha256, [BASE]: old, 'gone.yaml': old },
    });
  });
  expect(await upgrade(directory)).toMatchObject({ code: 0 });
  expect(filesIn(directory)).toEqual(current);
});

test('upgrade and grant refuse an overlay of a release before the last, and name the way forward', async () => {
  const directory = await newOverlay();
  edit(join(directory, 'upstream/release.json'), (text) =>
    JSON.stringify({ ...JSON.parse(text), version: '0.6.0' }),
  );
  const before = filesIn(directory);
  const refused = { code: 1, stderr: expect.stringContaining('to 0.7.0 first') };
  expect(await upgrade(directory)).toMatchObject(refused);
  expect(await callCli(['kubernetes', 'grant', directory, 'shop', '--bucket', 'b'])).toMatchObject(refused);
  expect(filesIn(directory)).toEqual(before);
});

test.each([BASE, 'mine.yaml', 'release.json'])(
  'kubernetes upgrade refuses to overwrite an edit of %s until the user deletes the folder',
  async (path) => {
    const directory = await newOverlay();
    const unedited = filesIn(directory);
    appendFileSync(join(directory, 'upstream', path), '# Mine.\n');
    const edited = filesIn(directory);
    expect(await upgrade(directory)).toMatchObject({ code: 1, stderr: expect.stringContaining(path) });
    expect(filesIn(directory)).toEqual(edited);
    rmSync(join(directory, 'upstream'), { recursive: true });
    expect(await upgrade(directory)).toMatchObject({ code: 0 });
    expect(filesIn(directory)).toEqual(unedited);
  },
);

test('kubernetes upgrade changes a tag that the user chose only with --tag, and warns of a digest', async () => {
  const directory = await newOverlay('--tag mine');
  const file = join(directory, 'kustomization.yaml');
  const tags = () => readFileSync(file, 'utf8').match(/(?<=newTag: ).*/g);
  expect((await upgrade(directory)).stderr).toContain('are unchanged');
  expect(tags()).toEqual(['"mine"', '"mine"']);
  await upgrade(directory, '--tag', '2.0');
  expect(tags()).toEqual(['"2.0"', '"2.0"']);
  edit(file, (text) => text.replace('"2.0"', `"2.0"\n    # Pinned.\n    digest: sha256:${'0'.repeat(64)}`));
  expect((await upgrade(directory, '--tag', '3.0')).stderr).toContain('a digest pins');
  expect(tags()).toEqual(['"2.0"', '"2.0"']);
});

test('upgrade warns once of a repeated key, and changes its last value', async () => {
  const directory = await newOverlay();
  const file = join(directory, 'kustomization.yaml');
  edit(file, (text) => text.replace('newTag:', 'newTag: first\n    newTag:'));
  const { stderr } = await upgrade(directory, '--tag', '2.0');
  expect(stderr.match(/repeats a key at line \d+/g)).toHaveLength(1);
  expect(readFileSync(file, 'utf8')).toContain('newTag: first\n    newTag: "2.0"');
});

test.each([['upgrade'], ['renew'], ['grant', 'shop', '--bucket', 'carts'], ['rotate', 'nkeys']])(
  'kubernetes %s names the line of invalid YAML, and changes no file',
  async (command, ...args) => {
    const directory = await newOverlay();
    edit(join(directory, 'kustomization.yaml'), (text) => `\n\nmine: a: b\n${text}`);
    const before = filesIn(directory);
    expect(await callCli(['kubernetes', command, directory, ...args])).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/is not valid YAML.*line 3/),
    });
    expect(filesIn(directory)).toEqual(before);
  },
);
