import { seedOrNew } from '@circlet/shared/testing/cases.ts';
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { sendControl } from '@circlet/cluster/control.ts';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { announce } from '@circlet/cluster/log-channel.ts';
import { allowLoggedErrors } from '@circlet/cluster/testing/logged-errors.ts';
import { type Processes, ShortFaults } from '@circlet/cluster/testing/short-faults.ts';
import { expect, it, onTestFinished } from 'vitest';
import { NewUser } from '../tools/testing/new-user.ts';
import {
  FAILURE_COMMANDS,
  README_COMMANDS,
  type ReadmeCommand,
  runReadmeCommand,
} from './readme-commands.ts';

// The restored node has a new disk, and says so until its peers have accepted it.
allowLoggedErrors('disk_not_in_topology');

const ROOT = join(import.meta.dirname, '..');

interface ClusterFile {
  readonly nats: readonly [{ readonly pid: number }];
  readonly coordinators: readonly [{ readonly adminUrl: string }];
}

it('the README and "Try a failure" stay true while NATS stalls and restarts', {
  timeout: 600_000,
}, async () => {
  const user = new NewUser();
  onTestFinished(() => user.leave(), 60_000);
  const data = join(user.home, 'cluster');
  mkdirSync(data);
  const [port] = await freePorts(1);
  const relocated = ({ command, ...rest }: ReadmeCommand): ReadmeCommand => ({
    command: command.replace('.circlet/cluster', data).replace(':8080', `:${port}`),
    ...rest,
  });
  // `npm start` has no NATS, so the README's requests also go to the cluster of "Try a failure".
  const requests = README_COMMANDS.filter(({ command }) => !command.startsWith('npm')).map(relocated);
  const [up, ...failure] = FAILURE_COMMANDS.map(relocated);
  await user.start(`${up?.command} --port ${port}`, ROOT, /^ready$/m);
  for (const file of readdirSync(join(data, 'logs')))
    announce({ pod: file, logFile: join(data, 'logs', file) });
  const clusterFile = () => JSON.parse(readFileSync(join(data, 'cluster.json'), 'utf8')) as ClusterFile;
  Object.assign(user.env, {
    PATH: `${dirname(process.execPath)}:${user.env['PATH']}`,
    CIRCLET_URL: `http://127.0.0.1:${port}`,
    CIRCLET_ADMIN: clusterFile().coordinators[0].adminUrl,
  });
  const processes: Processes = {
    pidOf: () => clusterFile().nats[0].pid,
    kill: (name) => sendControl(data, 'kill', name),
    start: (name) => sendControl(data, 'start', name),
  };
  const faults = new ShortFaults(processes, {
    names: ['nats-0'],
    stallMsMax: 3_000,
    seed: seedOrNew(1),
  });
  try {
    // Each round has its own keys, because the README begins with an empty cluster.
    for (let round = 0; faults.history.length < 8 && !faults.hasFailed; round++)
      for (const line of requests)
        await runReadmeCommand(user, ROOT, { ...line, command: line.command.replace('ada', `ada${round}`) });
    for (const line of failure) await runReadmeCommand(user, ROOT, line);
  } finally {
    await faults.stop();
  }
  expect(requests).toHaveLength(6);
  expect(requests[5]?.siblings).toEqual(['tea', 'cake']);
  expect(failure.at(-1)?.prints).toBe('still here');
});
