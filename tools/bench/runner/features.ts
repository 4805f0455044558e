import { hash, randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { nkeys } from '@nats-io/transport-node';
import type { BenchCluster } from './cluster.ts';
import type { Collector } from './collector.ts';

export type Feature = 'tls' | 'token' | 'traces';
export type Restart = Parameters<BenchCluster['restart']>[1];

const TRACED_SHARE = 0.01;

/** Returns the settings of a cluster with these features of the production overlay, and writes their files. */
export function settingsWith(features: readonly Feature[], folder: string, collector: Collector): Restart {
  const tls = features.includes('tls') ? tlsIn(folder) : undefined;
  const access = features.includes('token') ? accessIn(folder) : undefined;
  return {
    credentials: { ca: tls?.ca, token: access?.token },
    ...(tls && { natsAuthorization: tls.natsAuthorization }),
    env: {
      ...(features.includes('traces') && collector.envOf(TRACED_SHARE)),
      ...(tls && access && { CIRCLET_INSECURE_DEV: 'false' }),
      ...tls?.ofAllPods,
    },
    envOfRole: { storage: {}, coordinator: { ...tls?.ofCoordinators, ...access?.ofCoordinators } },
  };
}

/** HTTPS for clients, and mutual TLS and an nkey for NATS. */
function tlsIn(folder: string) {
  const { certFile, keyFile, cert } = selfSigned(folder);
  const user = nkeys.createUser();
  const seedFile = join(folder, 'seed');
  writeFileSync(seedFile, user.getSeed());
  return {
    ca: cert,
    natsAuthorization: `authorization { users: [{ nkey: ${user.getPublicKey()} }] }
tls { cert_file: "${certFile}", key_file: "${keyFile}", ca_file: "${certFile}", verify: true }\n`,
    ofAllPods: {
      CIRCLET_NATS_NKEY_FILE: seedFile,
      CIRCLET_NATS_CA_FILE: certFile,
      CIRCLET_NATS_CERT_FILE: certFile,
      CIRCLET_NATS_KEY_FILE: keyFile,
    },
    ofCoordinators: { CIRCLET_TLS_CERT_FILE: certFile, CIRCLET_TLS_KEY_FILE: keyFile },
  };
}

function accessIn(folder: string) {
  const token = randomUUID();
  const accessFile = join(folder, 'access.json');
  const grants = [{ buckets: ['bench'], may: ['read', 'write'] }];
  const entry = { name: 'bench', sha256: hash('sha256', token), grants };
  writeFileSync(accessFile, JSON.stringify({ tokens: [entry] }));
  return { token, ofCoordinators: { CIRCLET_ACCESS_FILE: accessFile } };
}
