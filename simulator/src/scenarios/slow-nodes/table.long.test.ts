// Eight kinds of request, at 40% of the peak rate, are about as fast beside a slow node as beside a dead one.

import { describe, expect, it } from 'vitest';
import { SLOW } from './machines.ts';
import { Table } from './table.ts';

// @rule 14
describe.each([3, 6])('of %i nodes', (storage) => {
  let table: Table | undefined;

  it.each(Object.entries(SLOW))('one that %s is no worse than a dead one', (_, fault) => {
    table ??= new Table(storage);
    const load = table.measure(fault);
    expect(load.failures).toEqual([]);
    expect(table.excesses(load)).toEqual([]);
  });
});
