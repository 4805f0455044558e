import { expect, it, onTestFinished } from 'vitest';
import { expectNoFailureDuring } from '../load.ts';
import { apply, connected, expectHealthy, startOver } from '../overlay.ts';
import { logged, pods } from '../pods.ts';
import { kubectl, manual, sh } from '../shell.ts';

it('a second operator revokes and rotates from a clone, and an older copy undoes nothing', {
  timeout: 1_800_000,
}, async () => {
  await sh(`${(await startOver()).init}\ncirclet kubernetes grant my-cluster leaked --bucket b`);
  await apply();
  await expectHealthy();
  const leakedWrites = () =>
    connected('CIRCLET_TOKEN_FILE=older/secrets/tokens/leaked.token circlet put b k v --replace');
  onTestFinished(async () => void (await sh('rm -rf older pipeline')));
  // From here on, my-cluster has only what git has.
  await sh(`mv my-cluster older; git -C older init -q; git -C older add .
    git -C older checkout-index -a --prefix="$PWD/my-cluster/"
    circlet kubernetes upgrade my-cluster; cp -a my-cluster pipeline`);
  await leakedWrites();

  const seed = () => kubectl('exec storage-0 -- node -p \'fs.readFileSync("/secrets/nats/seed", "utf8")\'');
  const oldSeed = await seed();
  await expectNoFailureDuring(async () => {
    await sh(
      'circlet kubernetes revoke my-cluster leaked & circlet kubernetes grant pipeline blog --bucket posts; wait $!',
    );
    const [coordinator] = await pods('coordinator');
    await expect
      .poll(async () => JSON.stringify(await logged(coordinator!.name, 'access_changed')))
      .toContain('"removed":"leaked"');

    // Each step prints the command for the next.
    let next = await manual('rotate my-cluster nkeys', {}, 'security');
    while (next !== '') next = await sh(next.split('\n').at(-1)!);
    await sh('kubectl apply -k pipeline');
    await expect(sh('kubectl apply -k older')).rejects.toThrow('field is immutable');
    await kubectl('rollout status statefulset/nats');
    await expectHealthy();
  });
  expect(await seed()).not.toBe(oldSeed);
  await expect(leakedWrites()).rejects.toThrow('401');
  expect((await sh('circlet kubernetes credentials older')).match(/(?<=^token +)\w+/gm)).toEqual([
    'admin',
    'blog',
  ]);
});
