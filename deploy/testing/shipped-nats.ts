import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { manifestsIn, workloadsOf } from './manifests.ts';

const ROOT = join(import.meta.dirname, '../..');
export const NATS_MANIFEST = 'deploy/kustomize/base/nats/stateful-set.yaml';

/** Returns the image in a text of {@link NATS_MANIFEST}, such as `nats:2.14.10-alpine`. */
export function natsImageIn(manifest: string): string {
  const [nats] = workloadsOf(manifestsIn(manifest));
  return must(nats?.pod.containers[0]?.image, 'the image of NATS');
}

/** Returns the path of a static nats-server of the image's version. The first call builds it with Go. */
export function natsServerOf(image: string): string {
  const version = must(/^nats:(\d+\.\d+\.\d+)/.exec(image)?.[1], `the version of ${image}`);
  const folder = join(ROOT, '.tools', `nats-${version}`);
  const server = join(folder, 'nats-server');
  if (!existsSync(server))
    execFileSync('go', ['install', `github.com/nats-io/nats-server/v2@v${version}`], {
      env: { ...process.env, GOBIN: folder, CGO_ENABLED: '0' },
      stdio: 'inherit',
    });
  return server;
}
