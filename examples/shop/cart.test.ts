import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { add, type Cart, linesOf, merge, remove } from './cart.ts';

const device = fc.nat(2);
const steps = fc.array(fc.tuple(fc.constantFrom('add', 'remove', 'sync'), device, device), {
  minLength: 20,
  maxLength: 40,
});

it('merged carts hold exactly the lines that were added and never removed, in any order of merging', async () => {
  await fc.assert(
    fc.property(steps, (history) => {
      const carts: Cart[] = [{}, {}, {}];
      const expected = new Set<string>();
      for (const [step, own, other] of history) {
        const cart = carts[own] ?? {};
        if (step === 'sync') carts[own] = merge([cart, carts[other] ?? {}]);
        else if (step === 'add') {
          carts[own] = add(cart, 'tea');
          for (const [id] of linesOf(carts[own])) if (!(id in cart)) expected.add(id);
        } else {
          const lines = linesOf(cart).slice(0, other);
          carts[own] = remove(cart, lines);
          for (const [id] of lines) expected.delete(id);
        }
      }
      expect(new Set(linesOf(merge(carts)).map(([id]) => id))).toEqual(expected);
      expect(merge([...carts.toReversed(), ...carts])).toEqual(merge(carts));
    }),
  );
});
