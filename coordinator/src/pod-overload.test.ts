import { MemoryBus } from '@circlet/shared/io/memory-bus.ts';
import { atomicKey } from '@circlet/shared/atomic/key.ts';
import { addressOf } from '@circlet/shared/protocol/frame.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { encodeTopology } from '@circlet/shared/ring/topology.ts';
import { expect, it, onTestFinished } from 'vitest';
import { nodeReport } from '../testing/node-report.ts';
import { KEY, OWNERS, QUORUM, TOPOLOGY } from '../testing/scripted-env.ts';
import type { Client } from './service/port.ts';
import { hostFakeNode, podOn } from '../testing/pod.ts';

/**
 * Starts a coordinator limited to 10 requests and 1,000 bytes, whose owners respond to each read with
 * `reply`.
 */
async function rig(reply: (id: number) => Message | undefined, requestsMax = 10) {
  const bus = new MemoryBus();
  const received: Message[] = [];
  const respondTo = (message: Message, monoMs: number): Message | undefined => {
    received.push(message);
    if (message.kind === 'topologyRequest')
      return { kind: 'topologyResponse', document: encodeTopology(TOPOLOGY) };
    if (message.kind === 'heartbeat')
      return { kind: 'heartbeatAck', ...nodeReport({ sentMs: message.sentMs, monoMs }) };
    return message.kind === 'read' ? reply(message.id) : undefined;
  };
  const hosts = OWNERS.map((name) =>
    hostFakeNode(bus, name, {
      mutations: 0,
      handle: (event, now) => {
        if (event.kind !== 'message') return [];
        const message = respondTo(event.message, Math.floor(now.monoMs));
        return message === undefined ? [] : [{ kind: 'send', to: addressOf(event.from), message }];
      },
    }),
  );
  const pod = podOn(bus, requestsMax);
  onTestFinished(() => [pod, ...hosts].forEach((each) => each.stop()));
  await expect.poll(() => OWNERS.every((name) => pod.cluster.node(name).reachable)).toBe(true);
  const get = (flags: { readonly isForRegistry?: true } = {}) =>
    pod.submit({ kind: 'get', key: KEY, quorum: QUORUM, atMs: 0, atLeast: undefined, ...flags });
  return { pod, get, received };
}

const OVERLOADED = { failure: { code: 'overloaded', retryAfterMs: 1_000 } };

it('a request beyond --requests-max is refused without waiting for the state machine', async () => {
  const { pod, get, received } = await rig(() => undefined);
  for (let i = 0; i < 10; i++) void get();
  expect(await Promise.race([get(), Promise.resolve('waiting')])).toMatchObject(OVERLOADED);
  expect(received.filter(({ kind }) => kind === 'read')).toEqual([]);
  expect(pod.metrics.find(({ name }) => name === 'circlet.request.active')?.value).toBe(10);
});

it('atomic requests share --requests-max with other requests, and a refused write has no effect', async () => {
  const { pod, get } = await rig(() => undefined);
  let keys = 0;
  const remove = () =>
    pod.atomic({
      key: atomicKey(Buffer.from('b'), Buffer.from(`k${keys++}`)),
      action: { kind: 'delete', condition: undefined, identity: undefined },
      atMs: 0,
      timeoutMs: 50,
    });
  const admitted = Array.from({ length: 10 }, remove);
  const refused = [await get(), (await remove()).result];
  expect(refused).toMatchObject([OVERLOADED, { failure: { code: 'overloaded', outcome: 'none' } }]);
  await Promise.all(admitted);
  expect(pod.admission.places.used).toBe(0);
  const counts = pod.metrics.filter(({ name }) => name === 'circlet.quorum.count');
  expect(counts).toContainEqual(
    expect.objectContaining({ value: 2, attributes: { 'circlet.quorum.outcome': 'overloaded' } }),
  );
});

it('a request that waits for its key gives up its place when its client has gone', async () => {
  const { pod } = await rig(() => undefined, 1_000);
  const key = atomicKey(Buffer.from('b'), Buffer.from('k'));
  const action = { kind: 'delete', condition: undefined, identity: undefined } as const;
  const remove = (client?: Client) => pod.atomic({ key, action, atMs: 0, timeoutMs: 30_000 }, client);
  for (let i = 0; i < 8; i++) void remove();
  const client = { caller: undefined, isDisconnected: false };
  const responses: unknown[] = [];
  void remove(client).then(({ result }) => responses.push(result));
  await expect.poll(() => pod.admission.waiting).toBe(1);
  client.isDisconnected = true;
  await expect
    .poll(() => {
      void remove();
      return responses;
    })
    .toMatchObject([{ failure: { code: 'overloaded', isKeyBusy: true } }]);
  const waits = pod.metrics.filter(({ name }) => name === 'circlet.request.wait.duration');
  expect(waits.map(({ value }) => (value as { count: number }).count)).toEqual([0, 1]);
});

it('eight reads of the bucket registry are admitted beyond --requests-max, and no more', async () => {
  const { pod, get, received } = await rig(() => undefined);
  for (let i = 0; i < 10; i++) void get();
  for (let i = 0; i < 8; i++) void get({ isForRegistry: true });
  expect(pod.admission.places.used).toBe(18);
  expect(await get({ isForRegistry: true })).toMatchObject(OVERLOADED);
  const reads = () => received.filter(({ kind }) => kind === 'read').length;
  await expect.poll(() => reads()).toBeGreaterThanOrEqual(18 * OWNERS.length);
});

it('unsent responses that fill the budget block a client’s large read, but not a read of the bucket registry', async () => {
  let isLarge = true;
  const { pod, get, received } = await rig((id) =>
    isLarge ? { kind: 'oversize', id, bytes: 100_000 } : undefined,
  );
  pod.admission.responses.used = 1_000;
  expect(await get()).toMatchObject(OVERLOADED);
  isLarge = false;
  void get({ isForRegistry: true });
  await expect.poll(() => received).toContainEqual(expect.objectContaining({ bytes: 200_000 }));
});

it('a read that its replicas refuse as busy fails as overloaded, not as quorum_unavailable', async () => {
  const { get } = await rig((id) => ({ kind: 'refused', id, reason: 'busy', monoMs: 0 }));
  expect(await get()).toMatchObject(OVERLOADED);
});
