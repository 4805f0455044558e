import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { nkeys } from '@nats-io/transport-node';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until } from '../testing/until.ts';

/** A cluster configured like the Kubernetes components `https` and `nats-tls`. */
const folder = mkdtempSync(join(tmpdir(), 'circlet-tls-'));
const { certFile, keyFile, cert, key } = selfSigned(folder);
/** HTTPS has files of its own, because a test rewrites those of NATS, and the coordinator would find them half written. */
const https = selfSigned(mkdtempSync(join(folder, 'https-')));
let cluster: LocalCluster;
/** Opened first, so that its timeout runs during the other tests. */
let silent: Socket;
const logOf = (pod: string) => readFileSync(join(cluster.layout.shape.dataDir, `logs/${pod}.log`), 'utf8');

beforeAll(async () => {
  const user = nkeys.createUser();
  writeFileSync(join(folder, 'seed'), user.getSeed());
  cluster = await startLocalCluster({
    storage: 1,
    replicas: 1,
    vnodes: 16,
    natsAuthorization: `authorization { users: [{ nkey: ${user.getPublicKey()} }] }
tls { cert_file: "${certFile}", key_file: "${keyFile}", ca_file: "${certFile}", verify: true }\n`,
    env: {
      CIRCLET_NATS_NKEY_FILE: join(folder, 'seed'),
      CIRCLET_NATS_CA_FILE: certFile,
      CIRCLET_NATS_CERT_FILE: certFile,
      CIRCLET_NATS_KEY_FILE: keyFile,
    },
    envOfRole: {
      storage: {},
      coordinator: {
        CIRCLET_TLS_CERT_FILE: https.certFile,
        CIRCLET_TLS_KEY_FILE: https.keyFile,
        OTEL_TRACES_EXPORTER: 'console',
      },
    },
  });
  silent = connect(cluster.layout.shape.port, '127.0.0.1').resume();
});

afterAll(async () => {
  await cluster.down();
  rmSync(folder, { recursive: true });
});

it('a value is written and read with every hop encrypted', async () => {
  const cli = [
    join(import.meta.dirname, '../../cli/bin/circlet.mjs'),
    '--url',
    `https://localhost:${cluster.layout.shape.port}`,
  ];
  const run = (...args: readonly string[]) =>
    promisify(execFile)(process.execPath, [...cli, ...args], {
      env: { NODE_EXTRA_CA_CERTS: https.certFile },
    });
  await run('put', 'b', 'k', 'v');
  expect((await run('get', 'b', 'k')).stdout).toBe('v');
  await expect.poll(() => logOf('coordinator-0'), { timeout: 30_000 }).toMatch(/url\.scheme.*https/);
});

it('a pod with the wrong certificate logs the cause, and becomes ready when it gets the right one', async () => {
  await cluster.supervisor.stop('storage-0');
  selfSigned(folder);
  const started = cluster.supervisor.start('storage-0');
  await until('the pod logs the certificate error', () =>
    Promise.resolve(/certificate.*nats_unreachable/.test(logOf('storage-0'))),
  );
  writeFileSync(certFile, cert);
  writeFileSync(keyFile, key);
  await expect(started).resolves.toBeUndefined();
});

it('a connection that never starts the TLS handshake is closed without a response', async () => {
  // Node's own timeout is two minutes.
  await until('the coordinator closes the connection', async () => silent.closed);
  expect(silent.bytesRead).toBe(0);
});
