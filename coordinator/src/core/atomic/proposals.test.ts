import { describe, expect, it } from 'vitest';
import { Proposals } from './proposals.ts';

/** Proposal 1 went to a and timed out. The operation goes by the reply of b to proposal 2. */
function afterFailover(): Proposals {
  const proposals = new Proposals();
  proposals.add(1, 'a', 0);
  proposals.add(2, 'b', 0);
  proposals.settle(2, false);
  proposals.abandonAll();
  return proposals;
}

const statusOf = ({ outcome, isRefusalFinal }: Proposals) => [outcome, isRefusalFinal];

// @rule 29
describe('the attempts of an atomic operation (rule 29)', () => {
  it('an unanswered proposal makes the outcome unknown, until its lead reports that it did nothing', () => {
    const proposals = afterFailover();
    expect(statusOf(proposals)).toEqual(['unknown', false]);
    expect(proposals.settle(1, false)).toBeUndefined();
    expect(statusOf(proposals)).toEqual(['none', true]);
  });

  it('a proposal that was applied after the coordinator abandoned it keeps a refusal from being final', () => {
    const proposals = afterFailover();
    proposals.settle(1, true);
    expect(statusOf(proposals)).toEqual(['unknown', false]);
  });

  it('an abandoned proposal that an earlier boot may have run keeps a refusal from being final', () => {
    const proposals = afterFailover();
    proposals.markPossiblyDone(1);
    proposals.settle(1, false);
    expect(statusOf(proposals)).toEqual(['unknown', false]);
  });

  it('a late refusal is not final if an earlier boot may have run the proposal that followed it', () => {
    const proposals = new Proposals();
    proposals.add(1, 'a', 0);
    proposals.add(2, 'b', 0);
    proposals.markPossiblyDone(2);
    proposals.settle(2, false);
    proposals.settle(1, false);
    expect(statusOf(proposals)).toEqual(['unknown', false]);
  });

  it('a proposal of an earlier epoch makes the outcome unknown, but cannot undo a later refusal', () => {
    const proposals = afterFailover();
    proposals.endEpoch();
    expect(statusOf(proposals)).toEqual(['unknown', true]);
  });

  it('a proposal that an earlier boot may have run has an unknown outcome although the next boot refuses it', () => {
    const proposals = new Proposals();
    proposals.add(1, 'a', 0);
    proposals.markPossiblyDone(1);
    proposals.settle(1, false);
    expect(statusOf(proposals)).toEqual(['unknown', true]);
  });
});
