import type { RowsResponse } from '@circlet/shared/protocol/node-node/anti-entropy.ts';
import { describe, expect, it } from 'vitest';
import { Repairs } from './repairs.ts';

const emptyResponse = (requestId: number): RowsResponse => ({
  requestId,
  page: 0,
  pages: 1,
  more: false,
  entries: [],
});

describe('repairs that wait for a down owner', () => {
  /** More repairs than can be requested within one retry interval. */
  const WAITING = 600;

  it('repairs that wait for a down owner do not starve other repairs', () => {
    const repairs = new Repairs(0);
    for (let prefix = 0; prefix <= WAITING; prefix++) repairs.add(prefix, 0);
    const othersOf = (prefix: number) => (prefix < WAITING ? ['b', 'away'] : ['b', 'd']);
    const completed: number[] = [];
    for (let nowMs = 0; nowMs < 30_000; nowMs += 1_000) {
      for (const { id, others } of repairs.due(nowMs, othersOf))
        for (const other of others.filter((name) => name !== 'away')) {
          if (repairs.onPage(other, emptyResponse(id)))
            completed.push(repairs.closeRequest(id)?.prefix ?? -1);
        }
    }
    expect(new Set(completed)).toEqual(new Set([WAITING]));
  });

  it('repairs that wait for a down owner are all retried equally often', () => {
    const repairs = new Repairs(0);
    for (let prefix = 0; prefix < WAITING; prefix++) repairs.add(prefix, 0);
    const requests = new Map<number, number>();
    for (let nowMs = 0; nowMs < 60_000; nowMs += 1_000) {
      for (const { prefix } of repairs.due(nowMs, () => ['away']))
        requests.set(prefix, (requests.get(prefix) ?? 0) + 1);
    }
    expect(requests.size).toBe(WAITING);
    expect(new Set(requests.values())).toEqual(new Set([10]));
  });
});
