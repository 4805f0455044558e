import { cancelChange, finishChange, switchReads } from '@circlet/shared/placement/change.ts';
import { decodeTopology, Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { expect, it } from 'vitest';
import { DIGEST_KEY } from '../../../testing/one-key.ts';
import { topologyOf } from '../../../testing/ring.ts';
import { ChangePlanner } from './change-planner.ts';

const LEAVE = { id: 1, verb: 'leave', names: ['d'], weight: 0 } as const;

/** A member of four that has shown what comes of a change, and has adopted what began it. */
function begunLeave() {
  const changes = new ChangePlanner(DIGEST_KEY);
  const adopt = (topology: Topology) => changes.adopt(new Ring(topology, DIGEST_KEY));
  const ask = (commits?: string) =>
    changes.planRequested({ ...LEAVE, commits }, 0, () => 'alive', false).response;
  adopt(topologyOf(['a', 'b', 'c', 'd']));
  const { digest, document } = ask();
  const begun = decodeTopology(document);
  adopt(begun);
  return { adopt, begun, commit: () => ask(digest) };
}

it('a change that was chosen is chosen however often it is committed, also when it is done', () => {
  const { adopt, begun, commit } = begunLeave();
  expect(commit().status).toBe('chosen');
  adopt(switchReads(begun));
  adopt(finishChange(switchReads(begun)));
  expect(commit().status).toBe('chosen');
});

it.each([
  ['suspect', /does not answer/],
  ['down', /is down/],
] as const)(
  'nobody is asked to leave who is %s: the change would wait for that member for ever',
  (status, reason) => {
    const changes = new ChangePlanner(DIGEST_KEY);
    changes.adopt(new Ring(topologyOf(['a', 'b', 'c', 'd']), DIGEST_KEY));
    const { response } = changes.planRequested({ ...LEAVE, commits: undefined }, 0, () => status, false);
    expect(response).toMatchObject({ status: 'refused', reason: expect.stringMatching(reason) });
  },
);

it('a change that was cancelled is refused when it is committed again: it is not what the cluster does', () => {
  const { adopt, begun, commit } = begunLeave();
  adopt(cancelChange(begun));
  expect(commit()).toMatchObject({ status: 'refused', reason: expect.stringMatching(/cancelled/) });
});
