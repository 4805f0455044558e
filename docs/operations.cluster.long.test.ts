import { exec } from 'node:child_process';
import { join } from 'node:path';
import { connect } from '@circlet/client/index.ts';
import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it, onTestFinished } from 'vitest';
import { HAS_API_SERVER, startApiServer } from '../deploy/testing/api-server.ts';
import { firstFalseLine, type Transcript, transcripts } from './transcripts.ts';

const CIRCLET = `circlet() { "${process.execPath}" "${join(import.meta.dirname, '../cli/bin/circlet.mjs')}" "$@"; }`;
const isOfKubernetes = ({ command }: Transcript) => command.startsWith('circlet kubernetes');

/** An operator who types the commands of the pages. */
function operator(unshown: Transcript[], env: NodeJS.ProcessEnv) {
  const options = { cwd: temporaryFolder(), env, shell: 'bash' };
  /** What this cluster has in place of the pages' examples. */
  const actual = new Map<string, string>();
  // Some commands exit with a code for the fault that they report.
  const run = (script: string) =>
    new Promise<string>((resolve) => {
      exec(`${CIRCLET}; exec 2>&1 </dev/null; ${script}`, options, (_exit, output) => resolve(output));
    });
  const show = async (part: string) => {
    const transcript = unshown.find(({ command }) => command.includes(part));
    if (transcript === undefined) throw new Error(`no page shows a command with "${part}"`);
    unshown.splice(unshown.indexOf(transcript), 1);
    let { command } = transcript;
    for (const [example, value] of actual) command = command.replaceAll(example, value);
    const printed = await run(command);
    let output = printed;
    for (const [example, value] of actual) output = output.replaceAll(value, example);
    expect.soft(firstFalseLine(transcript, output), `$ ${command}\n${output}`).toBeUndefined();
    return printed;
  };
  return { actual, run, show };
}

it('a cluster prints what the operations pages show', { timeout: 900_000 }, async () => {
  const cluster = await startLocalCluster({ zones: 3 });
  onTestFinished(() => cluster.down());
  const { layout, supervisor } = cluster;
  const url = cluster.urls[0]!;
  const unshown = transcripts().filter((each) => !isOfKubernetes(each));
  const { actual, run, show } = operator(unshown, {
    CIRCLET_URL: url,
    CIRCLET_ADMIN: `http://127.0.0.1:${layout.coordinators[0]!.adminPort}`,
  });
  const eventually = (script: string) => expect.poll(() => run(script), { timeout: 120_000 });
  const client = connect({ url });
  const writeUsers = () =>
    client.bucket('users').setMany(Array.from({ length: 50 }, (_, i) => [`user-${i}`, i] as const));
  await writeUsers();
  await client.bucket('carts').set('ann', ['tea'], { w: 'all' });

  await show('circlet wait');
  await show('circlet explain');
  await show('circlet report');
  await show('circlet token');

  actual.set('s3://backups/shop', join(layout.shape.dataDir, 'backups'));
  const [backup = ''] = /^\d{4}-\S+/m.exec(await show('circlet backup --all')) ?? [];
  actual.set('2026-12-17T060000Z', backup);
  await show('circlet backup --from');
  await show('circlet backup verify');
  await show('circlet export');
  await run('circlet delete users --all --yes');
  await client.bucket('users').set('user-1', 'written since the backup');
  await show('circlet import');
  expect([await run('circlet get users user-0'), await run('circlet get users user-1')]).toEqual([
    '0',
    '"written since the backup"',
  ]);

  await supervisor.addStorage('storage-3');
  await eventually('circlet cluster plan join storage-3').toContain('Commit it');
  const [digest = ''] = /\b[\da-f]{32}\b/.exec(await show('plan join')) ?? [];
  actual.set('37b2c3d8752f8e8ca87ce69788d640c1', digest);
  await show('cluster commit');
  await show('cluster watch');
  await run('circlet wait --members 4');
  await show('plan leave');
  await show('plan replicas');

  await supervisor.kill('storage-1');
  await eventually('circlet status').toContain('DN');
  await writeUsers();
  await eventually('circlet hints').toMatch(/storage-3 +storage-1.*the target is down/);
  await show('circlet status');
  await show('circlet hints');
  await show('hints lose-data');
  await eventually('circlet cluster plan remove storage-1').toContain('Commit it');
  await show('plan remove');
  expect(unshown).toEqual([]);
});

it.runIf(HAS_API_SERVER)('`circlet kubernetes` prints what the operations pages show', async () => {
  const server = await startApiServer();
  onTestFinished(() => server.stop());
  // `replace` needs a dead machine, so deploy/testing/kubernetes/scenarios/5-machines.scenario.ts runs it.
  const unshown = transcripts()
    .filter(isOfKubernetes)
    .filter(({ command }) => !command.includes('kubernetes replace'));
  const { run, show } = operator(unshown, server.env);
  await run(`circlet kubernetes init my-cluster --registry none
    kubectl create -f my-cluster/namespace.yaml -f my-cluster/secrets/saved.json
    circlet kubernetes grant my-cluster shop --namespace web --bucket carts
    kubectl apply -k my-cluster`);
  await show('credentials');
  await show('renew');
  await show('revoke');
  await show('rotate my-cluster nkeys');
  expect(unshown).toEqual([]);
});
