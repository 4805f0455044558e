import { setTimeout } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { expectNoFailureDuring, sendLarge } from '../load.ts';
import { circlet, deploy } from '../overlay.ts';
import { CLUSTER_SH, IS_OWN_CLUSTER } from '../settings.ts';
import { kubectl, sh } from '../shell.ts';

/** Returns the bytes between zones during `work`, with TCP and TLS, and how long it took. */
async function metered<T>(work: () => Promise<T>) {
  const counted = async () => Number(await sh(`${CLUSTER_SH} zone-bytes`));
  const [before, beganMs] = [await counted(), performance.now()];
  const result = await work();
  return { result, bytes: (await counted()) - before, ms: performance.now() - beganMs };
}

/** Returns the bytes between zones for each request, without those that an idle cluster sends in that time. */
async function bytesAcross(requests: 'puts' | 'gets'): Promise<number> {
  const busy = await metered(() => sendLarge(requests));
  const idle = await metered(() => setTimeout(5_000));
  const bytes = (busy.bytes - (idle.bytes * busy.ms) / idle.ms) / busy.result;
  process.stdout.write(`${requests}: ${bytes.toFixed(0)} bytes between zones for each value of 10 KB\n`);
  return bytes;
}

const untilAllAreHome = () =>
  expect.poll(() => circlet('status'), { timeout: 120_000 }).toContain('Traffic stays in its zone');

async function expectTrafficToStayInZones(): Promise<void> {
  // The status is that of one coordinator, and the others may return a moment later.
  await expect.poll(() => bytesAcross('puts'), { timeout: 60_000 }).toBeLessThan(25_000);
  expect(await bytesAcross('gets')).toBeLessThan(2_000);
}

// @rule 46
it('a value crosses zones twice in a put and never in a get, also after a rollout of NATS', async ({
  skip,
}) => {
  skip(!IS_OWN_CLUSTER, "only the harness's own network can be metered");
  await deploy({ components: ['zone-routing'] });
  await untilAllAreHome();
  await expectTrafficToStayInZones();
  await expectNoFailureDuring(async () => {
    await kubectl('rollout restart statefulset/nats');
    await kubectl('rollout status statefulset/nats');
    await untilAllAreHome();
  });
  await expectTrafficToStayInZones();
});
