import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');
const STARTED = {
  result: {
    url: expect.stringMatching(/^http:\/\/127\.0\.0\.1:\d+$/),
    adminUrl: expect.stringMatching(/^http:\/\/127\.0\.0\.1:\d+$/),
    replicas: ['storage-0', 'storage-1', 'storage-2'],
  },
};

function converse(lines: readonly string[], cwd = ROOT) {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [join(ROOT, 'bin/circlet.mjs'), 'test-cluster'],
    {
      input: `${lines.join('\n')}\n`,
      encoding: 'utf8',
      cwd,
    },
  );
  const replies = stdout.trimEnd().split('\n');
  return { status, stderr, replies: replies.map((line) => JSON.parse(line)) };
}

it('circlet test-cluster replies to each command, goes on after a bad one, and ends with its input', () => {
  const failure = (text: string) => ({ error: expect.stringContaining(text) });
  const exchanges = {
    start: failure('one line of JSON'),
    null: failure('one line of JSON'),
    '{"kind":"stop"}': failure('start, stopReplica or startReplica'),
    '{"kind":"startReplica","name":"storage-1"}': failure('has not started'),
    '{"kind":"start","replicas":4}': failure('no field "replicas"'),
    '{"kind":"start","replicaCount":2}': failure('from 3 to 16, not 2'),
    '{"kind":"start","replicaCount":"4"}': failure('from 3 to 16, not "4"'),
    '{"kind":"start","corsOrigins":[1]}': failure('corsOrigins must be an array'),
    '{"kind":"start","reconcilers":"/no/such/directory"}': failure('/no/such/directory'),
    '{"kind":"start"}': STARTED,
    '{"kind":"start","corsOrigins":null}': failure('already started'),
    '{"kind":"stopReplica"}': failure('name must be'),
    '{"kind":"stopReplica","name":"storage-0"}': { result: null },
    '{"kind":"startReplica","name":"storage-0"}': { result: null },
  };
  expect(converse(Object.keys(exchanges))).toEqual({
    status: 0,
    stderr: '',
    replies: Object.values(exchanges),
  });
});

it('circlet test-cluster keeps what a reconciler prints out of its replies', () => {
  const folder = temporaryFolder();
  const module = readFileSync(join(ROOT, 'examples/reconcilers/max-number.ts'), 'utf8');
  writeFileSync(join(folder, 'loud.ts'), `${module}\nconsole.log('loaded');`);
  expect(converse(['{"kind":"start","reconcilers":"."}'], folder).replies).toEqual([STARTED]);
});
