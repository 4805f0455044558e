import { cancelChange, finishChange, switchReads } from '@circlet/shared/placement/change.ts';
import { decodeTopology, Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { expect, it } from 'vitest';
import { DIGEST_KEY } from '../../../testing/one-key.ts';
import { topologyOf } from '../../../testing/ring.ts';
import { ChangePlanner } from './change-planner.ts';

const LEAVE = { id: 1, verb: 'leave', names: ['d'], weight: 0 } as const;

/** Returns the planner of a member of four that has planned a leave and adopted its first topology. */
function leaveInProgress() {
  const changes = new ChangePlanner(DIGEST_KEY);
  const adopt = (topology: Topology) => changes.adopt(new Ring(topology, DIGEST_KEY));
  const request = (commits?: string) =>
    changes.planRequested({ ...LEAVE, commits }, 0, () => 'alive', false).response;
  adopt(topologyOf(['a', 'b', 'c', 'd']));
  const { digest, document } = request();
  const begun = decodeTopology(document);
  adopt(begun);
  return { adopt, begun, commit: () => request(digest) };
}

it('committing a chosen change again reports it as chosen, even after it has finished', () => {
  const { adopt, begun, commit } = leaveInProgress();
  expect(commit().status).toBe('chosen');
  adopt(switchReads(begun));
  adopt(finishChange(switchReads(begun)));
  expect(commit().status).toBe('chosen');
});

it.each([
  ['suspect', /does not answer/],
  ['down', /is down/],
] as const)(
  'a leave is refused for a member that is %s, because the move would wait for it forever',
  (status, reason) => {
    const changes = new ChangePlanner(DIGEST_KEY);
    changes.adopt(new Ring(topologyOf(['a', 'b', 'c', 'd']), DIGEST_KEY));
    const { response } = changes.planRequested({ ...LEAVE, commits: undefined }, 0, () => status, false);
    expect(response).toMatchObject({ status: 'refused', reason: expect.stringMatching(reason) });
  },
);

it('committing a cancelled change again is refused', () => {
  const { adopt, begun, commit } = leaveInProgress();
  adopt(cancelChange(begun));
  expect(commit()).toMatchObject({ status: 'refused', reason: expect.stringMatching(/cancelled/) });
});
