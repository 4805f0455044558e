import { afterForwarding, loseResponse, type SeenRequest } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect } from 'vitest';
import { range } from '../../client/testing/helpers.ts';
import { expectFailure, FORBIDDEN, ODD_KEY, type SCENARIOS } from './scenarios.ts';

const KINDS = [false, true];
const KEYS = ['a', 'k', ODD_KEY];

function writesKeyK({ method, path, body }: SeenRequest): boolean {
  if (path === '/v1/batch') return /"op": ?"(put|delete)"/.test(body.toString());
  return method !== 'GET' && path.endsWith('/k');
}

export const MANY: typeof SCENARIOS = {
  async 'Get, set and delete many keys: hundreds of keys take few requests'({ call, proxy }) {
    const keys = range(300).map(String);
    await call('setMany', { keys, value: 1 });
    expect(await call('getMany', { keys })).toEqual(Object.fromEntries(keys.map((key) => [key, 1])));
    await call('deleteMany', { keys });
    expect(await call('getMany', { keys })).toEqual({});
    // A busy cluster can make a client repeat some of the writes alone.
    expect(proxy.seen.length).toBeLessThan(keys.length);
  },

  async 'Get, set and delete many keys: the retry after a lost response spares a later write, and leaves no siblings'({
    call,
    proxy,
    direct,
    bucket,
  }) {
    for (const atomic of KINDS) {
      const rival = atomic ? direct.atomic(bucket) : direct.bucket(bucket);
      for (const [op, others] of [
        ['setMany', { a: 1, [ODD_KEY]: 1 }],
        ['deleteMany', {}],
      ] as const) {
        const overwrite = afterForwarding(async () => {
          await rival.set('k', `after ${op}`);
          return 'drop';
        });
        const faults = [overwrite];
        proxy.fault = (request) => (writesKeyK(request) ? faults.shift() : undefined);
        await call(op, {
          atomic,
          keys: KEYS,
          ...(op === 'setMany' && { value: 1, ttl: 1000, keepTtl: true }),
        });
        expect(await call('getMany', { atomic, keys: KEYS })).toEqual({ ...others, k: `after ${op}` });
        expect((await direct.raw.get(bucket, 'k', { atomic })).siblings).toHaveLength(1);
      }
    }
  },

  async 'Get, set and delete many keys: a refusal leaves the outcome unknown only after a lost response'({
    call,
    proxy,
  }) {
    for (const atomic of KINDS) {
      for (const faults of [[], [loseResponse]]) {
        const failure = { code: 'batch_failed', unknown: faults.length > 0 };
        proxy.fault = (request) => {
          if (writesKeyK(request)) return faults.shift() ?? FORBIDDEN;
          return request.method === 'PUT' ? FORBIDDEN : undefined;
        };
        await expectFailure(call('setMany', { atomic, keys: KEYS, value: 1 }), failure);
      }
    }
  },
};
