import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import manifest from '../../../../package.json' with { type: 'json' };
import { circlet, expectHealthy, startOver } from '../overlay.ts';
import { CLIENT_NAMESPACE, REGISTRY, TAG, WORK } from '../settings.ts';
import { commands, sh } from '../shell.ts';

it("six steps lead to a pod's first put", async () => {
  const { init } = await startOver();
  const namespace = { ' web': ` ${CLIENT_NAMESPACE}` };
  const image = { [`:${manifest.version}`]: `:${TAG}`, 'registry.example.org': REGISTRY };
  writeFileSync(
    join(WORK, 'first-put.yaml'),
    commands('kind: Job', { ...namespace, ...image }, 'applications'),
  );
  const small = init.replace('my-cluster', 'my-cluster --size 3');
  const steps = commands(
    'kubernetes grant',
    { ...namespace, 'circlet kubernetes init my-cluster': small },
    'applications',
  );
  expect(steps.trim().split('\n')).toHaveLength(6);
  await sh(steps);
  await sh(`kubectl -n ${CLIENT_NAMESPACE} wait --for=condition=Complete --timeout=5m job/first-put`);
  await expectHealthy();
  expect(await circlet('get carts ann')).toBe('hello');
});
