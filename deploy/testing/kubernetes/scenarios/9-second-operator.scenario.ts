import { expect, it, onTestFinished } from 'vitest';
import { expectNoFailureDuring } from '../load.ts';
import { deploy, expectHealthy } from '../overlay.ts';
import { kubectl, manual, sh } from '../shell.ts';

it('a second operator revokes and rotates from a clone, and an older copy undoes nothing', {
  timeout: 1_800_000,
}, async () => {
  await deploy();
  onTestFinished(async () => void (await sh('rm -rf older clone')));
  await sh(`circlet kubernetes grant my-cluster leaked --bucket b; cp -a my-cluster older
    git -C older init -q; git -C older add .; git -C older checkout-index -a --prefix="$PWD/clone/"`);
  const leakedWrites = () =>
    sh('circlet --overlay clone --token-file older/secrets/tokens/leaked.token put b k v --replace');
  await leakedWrites();

  const seed = () => kubectl('exec storage-0 -- node -p \'fs.readFileSync("/secrets/nats/seed", "utf8")\'');
  const oldSeed = await seed();
  await expectNoFailureDuring(async () => {
    await sh(
      'circlet kubernetes revoke clone leaked & circlet kubernetes grant my-cluster blog --bucket posts; wait $!',
    );
    await expect(leakedWrites()).rejects.toThrow('401');

    // Each step prints the command for the next.
    let next = await manual('rotate my-cluster nkeys', { 'my-cluster': 'clone' }, 'security');
    while (next !== '') next = await sh(next);
    await sh('kubectl apply -k older');
    await expectHealthy();
  });
  expect(await seed()).not.toBe(oldSeed);
  await expect(leakedWrites()).rejects.toThrow('401');
  expect(await sh('circlet kubernetes credentials older')).toMatch(/^token +blog/m);
});
