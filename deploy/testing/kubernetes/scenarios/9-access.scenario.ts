import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import manifest from '../../../../package.json' with { type: 'json' };
import { circlet, deploy } from '../overlay.ts';
import { CLIENT_NAMESPACE, REGISTRY, TAG, WORK } from '../settings.ts';
import { commands, sh } from '../shell.ts';

it("four steps lead to a pod's first put, and the token is in force when grant returns", async () => {
  await deploy();
  const namespace = { ' web': ` ${CLIENT_NAMESPACE}` };
  const image = { [`:${manifest.version}`]: `:${TAG}`, 'registry.example.org': REGISTRY };
  writeFileSync(
    join(WORK, 'first-put.yaml'),
    commands('kind: Job', { ...namespace, ...image }, 'applications'),
  );
  const steps = commands('kubernetes grant', namespace, 'applications');
  await sh(`kubectl delete namespace --ignore-not-found ${CLIENT_NAMESPACE}`);
  expect(steps.trim().split('\n')).toHaveLength(4);
  await sh(steps);
  await sh(`kubectl -n ${CLIENT_NAMESPACE} wait --for=condition=Complete --timeout=5m job/first-put`);
  const restarts = `get pods -l job-name=first-put -o jsonpath={..restartCount}`;
  expect(await sh(`kubectl -n ${CLIENT_NAMESPACE} ${restarts}`)).toBe('0');
  expect(await circlet('get carts ann')).toBe('hello');
});
