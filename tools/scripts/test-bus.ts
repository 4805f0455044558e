import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { NATS_MANIFEST, natsImageIn, natsServerOf } from '../../deploy/testing/shipped-nats.ts';
import { runLabelled } from './run-labelled.ts';

/** `npm run verify -- bus`: the other suites use the machine's nats-server, and this the one that the manifests ship. */
const TESTS = [
  'cluster/e2e/bus.waiting.test.ts',
  'cluster/e2e/bus-names.waiting.test.ts',
  'cluster/e2e/bus-faults.cluster.long.test.ts',
  'cluster/e2e/nats-bypass.cluster.test.ts',
  // These two give it the shipped configuration.
  'deploy/kustomize/policies.integration.test.ts',
  'deploy/kustomize/rotation.cluster.long.test.ts',
];

const server = natsServerOf(natsImageIn(readFileSync(NATS_MANIFEST, 'utf8')));
execFileSync(server, ['--version'], { stdio: 'inherit' });
const status = await runLabelled('', ['npm', 'test', '--', ...TESTS], { CIRCLET_NATS_SERVER: server });
process.exitCode = status === 0 ? 0 : 1;
