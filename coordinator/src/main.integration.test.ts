import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { deadUrl } from '@circlet/cluster/testing/fault-proxy.ts';
import { newSecrets } from '@circlet/shared/io/secrets.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, test } from 'vitest';

/** Makes every machine throw after a mutation, so that no rebuild helps. */
const BROKEN_COORDINATOR = `
  import { Coordinator } from ${JSON.stringify(import.meta.resolve('./core/coordinator.ts'))};
  let mutations = 0;
  Coordinator.prototype.handle = function () {
    Object.defineProperty(this, 'mutations', { value: ++mutations, configurable: true });
    throw new TypeError('broken');
  };
  await import(${JSON.stringify(import.meta.resolve('./main.ts'))});
`;

test('a coordinator whose machines keep failing exits with 70, so that it is restarted', async () => {
  const secrets = join(temporaryFolder(), 'secrets');
  writeFileSync(secrets, newSecrets());
  const env = {
    CIRCLET_NAME: 'c',
    CIRCLET_SECRETS_FILE: secrets,
    CIRCLET_INSECURE_DEV: 'true',
    CIRCLET_NATS_SERVERS: (await deadUrl()).replace('http', 'nats'),
    CIRCLET_PORT: '0',
    CIRCLET_METRICS_PORT: '0',
  };
  const args = ['--conditions=circlet-source', '--input-type=module', '-e', BROKEN_COORDINATOR];
  const { status, stdout } = spawnSync(process.execPath, args, { env, encoding: 'utf8', timeout: 30_000 });
  expect(stdout).toMatch(/"level":"fatal".*"error":"TypeError: broken".*"machine_failed"/);
  expect(status).toBe(70);
}, 40_000);
