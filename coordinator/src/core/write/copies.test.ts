import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Copy, tallyOf } from './copies.ts';
import type { Tally } from '../request/quorum.ts';

const OWNERS = ['a', 'b', 'c'];
const STABLE = { owners: OWNERS, transitionReplicas: [] };
const MOVING = { owners: OWNERS, transitionReplicas: [undefined, 'f', undefined, 'g'] };

/**
 * Parses copies: `b acked` is owner b's, `b* acked` the same while b refills, `f open` transition replica
 * f's, and `d for f failed` a hint.
 */
function copies(...texts: readonly string[]): readonly Copy[] {
  return texts.map((text) => {
    const words = text.split(' ');
    const named = words.at(-2) ?? '';
    const name = named.replace('*', '');
    const role = OWNERS.includes(name) ? 'owner' : 'transition';
    const slot = role === 'owner' ? OWNERS.indexOf(name) : MOVING.transitionReplicas.indexOf(name);
    return {
      slot,
      role,
      isHint: words.length > 2,
      isRefilling: named !== name,
      status: words.at(-1) as Copy['status'],
    };
  });
}

const counts = ({ owners, others, ownersOpen, othersOpen }: Tally) =>
  `${owners} ${others} ${ownersOpen} ${othersOpen}`;

describe('copies of a slot that is not moving', () => {
  it.each([
    [[], '0 0 0 0'],
    [['a acked', 'b open', 'c failed'], '1 0 1 0'],
    [['a idle', 'b idle', 'c idle'], '0 0 3 0'],
    // An owner and its fallbacks count as one copy.
    [['b failed', 'd for b open'], '0 0 0 1'],
    [['b failed', 'd for b acked'], '0 1 0 0'],
    [['b acked', 'd for b acked'], '1 0 0 0'],
    [['b failed', 'd for b failed', 'e for b acked'], '0 1 0 0'],
  ])('the copies %j of a stable slot give the tally %s', (texts, expected) => {
    expect(counts(tallyOf(copies(...texts), STABLE))).toBe(expected);
  });
});

describe('copies of a moving slot', () => {
  it.each([
    [['b acked', 'f acked'], '1 0 0 0'],
    // One of the two nodes alone does not count, and the slot is open while the other can still acknowledge.
    [['b acked'], '0 0 0 0'],
    [['f acked'], '0 0 0 0'],
    [['b acked', 'f failed'], '0 0 0 0'],
    [['b failed', 'f acked'], '0 0 0 0'],
    [['b acked', 'f open'], '0 0 1 0'],
    [['b idle', 'f acked'], '0 0 1 0'],
    // A hint completes the pair, but the slot then counts as a fallback's.
    [['b acked', 'f failed', 'd for f acked'], '0 1 0 0'],
    [['b failed', 'd for b acked', 'f acked'], '0 1 0 0'],
    [['b failed', 'd for b acked', 'f failed', 'e for f acked'], '0 1 0 0'],
    [['b acked', 'f failed', 'd for f open'], '0 0 0 1'],
    [['b open', 'f failed', 'd for f acked'], '0 0 0 1'],
    [['b failed', 'd for b acked', 'f failed'], '0 0 0 0'],
    [['b failed', 'd for b acked', 'f failed', 'e for f open'], '0 0 0 1'],
    // A node that was only late counts in full.
    [['b acked', 'f acked', 'd for f acked'], '1 0 0 0'],
  ])('the copies %j of a moving slot give the tally %s', (texts, expected) => {
    expect(counts(tallyOf(copies(...texts), MOVING))).toBe(expected);
  });
});

describe('copies on a refilling member (rule 13)', () => {
  it.each([
    [['b* acked'], '0 1 0 0'],
    [['b* open'], '0 0 0 1'],
    [['b* failed', 'd for b acked'], '0 1 0 0'],
    [['b* acked', 'd for b acked'], '0 1 0 0'],
  ])('a refilling member counts like a fallback: the copies %j give the tally %s', (texts, expected) => {
    expect(counts(tallyOf(copies(...texts), STABLE))).toBe(expected);
  });

  it.each([
    [['b* acked', 'f acked'], '0 1 0 0'],
    [['b acked', 'f* acked'], '0 1 0 0'],
    [['b* open', 'f acked'], '0 0 0 1'],
    [['b* acked'], '0 0 0 0'],
  ])(
    'a refilling member of a moving slot counts like a fallback: the copies %j give the tally %s',
    (texts, expected) => {
      expect(counts(tallyOf(copies(...texts), MOVING))).toBe(expected);
    },
  );
});

it('the copy for a slot that is being added does not count', () => {
  expect(counts(tallyOf(copies('a acked', 'g acked'), MOVING))).toBe('1 0 0 0');
  expect(counts(tallyOf(copies('a acked', 'g open'), MOVING))).toBe('1 0 0 0');
});

describe('tally properties', () => {
  const status = fc.constantFrom<Copy['status']>('idle', 'open', 'acked', 'failed');
  /** The status of the node's own copy, if it was reachable, and of its hints. */
  const forOne = fc.record({ own: fc.option(status), hints: fc.array(status, { maxLength: 2 }) });
  const slots = fc.array(fc.record({ owner: forOne, second: fc.option(forOne) }), { maxLength: 4 });
  type Slots = typeof slots extends fc.Arbitrary<infer S> ? S : never;

  function copiesOf(slotList: Slots): readonly Copy[] {
    return slotList.flatMap(({ owner, second: transition }, slot) =>
      (['owner', 'transition'] as const).flatMap((role) => {
        const node = role === 'owner' ? owner : transition;
        if (node === null) return [];
        const hints = node.hints.map((each) => ({
          slot,
          role,
          isHint: true,
          isRefilling: false,
          status: each,
        }));
        return node.own === null
          ? hints
          : [{ slot, role, isHint: false, isRefilling: false, status: node.own }, ...hints];
      }),
    );
  }

  const isWaited = (copyStatus: Copy['status'] | null) => copyStatus === 'idle' || copyStatus === 'open';

  function naive(slotList: Slots): Tally {
    const nodes = slotList.map(({ owner, second: transition }) =>
      transition === null ? [owner] : [owner, transition],
    );
    const have = nodes.filter((pair) => pair.every(({ own }) => own === 'acked'));
    const covered = nodes.filter((pair) => pair.every(({ own, hints }) => [own, ...hints].includes('acked')));
    const possible = nodes.filter((pair) =>
      pair.every(({ own, hints }) => [own, ...hints].some((each) => each === 'acked' || isWaited(each))),
    );
    const open = possible.filter((pair) => !covered.includes(pair));
    const ofOwners = open.filter((pair) =>
      pair.every(({ own, hints }) => own === 'acked' || (isWaited(own) && !hints.includes('acked'))),
    );
    return {
      owners: have.length,
      others: covered.length - have.length,
      ownersOpen: ofOwners.length,
      othersOpen: open.length - ofOwners.length,
    };
  }

  it('the tally of any copies, in any order, matches a naive count per slot', async () => {
    await fc.assert(
      fc.property(slots, fc.iterator(fc.nat(), { minLength: Infinity }), (slotList, order) => {
        const shuffled = copiesOf(slotList)
          .map((copy) => ({ copy, rank: order.next().value as number }))
          .toSorted((a, b) => a.rank - b.rank)
          .map(({ copy }) => copy);
        const nodes = {
          owners: slotList.map((_, slot) => `owner ${slot}`),
          transitionReplicas: slotList.map(({ second: transition }, slot) =>
            transition === null ? undefined : `second ${slot}`,
          ),
        };
        expect(tallyOf(shuffled, nodes)).toEqual(naive(slotList));
      }),
      { numRuns: 2_000 },
    );
  });
});
