// A reply that decodes is still input. The world throws if one trips an assertion of the coordinator.

import { must } from '@circlet/shared/assert.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import { FrameBuilder } from '@circlet/shared/protocol/frame.ts';
import type { Message, MessageKind } from '@circlet/shared/protocol/message.ts';
import { describe, expect, it } from 'vitest';
import { Frame } from '../../world/tap.ts';
import type { World } from '../../world/world.ts';
import { TransactionStory } from '../transactions/transaction-story.ts';
import { AtomicStory, nameOf, put } from './atomic-story.ts';

/** Changes the fields of the node's next reply of this kind, which then arrives after a delay. */
function alter(world: World, from: string, kind: MessageKind, fields: object, delayMs = 0) {
  const forward = (reply: Message, frame: Frame): boolean => {
    const builder = new FrameBuilder();
    builder.begin(frame.header);
    for (const message of frame.messages) builder.add(message === reply ? { ...reply, ...fields } : message);
    world.bus.forward(new Frame(frame.from, frame.to, builder.finish()), delayMs);
    return true;
  };
  return world.tap({ from, kind, times: 1, where: forward }, 'drop');
}

function withLead() {
  const atomic = new AtomicStory();
  atomic.written('p', put('old'));
  atomic.story.settle();
  return atomic;
}

describe('a reply that makes no sense for its request', () => {
  it('a voter that reports an oversize row after the response changes nothing', () => {
    const atomic = withLead();
    const altered = alter(atomic.world, atomic.C, 'voteReply', { kind: 'oversize', bytes: 1e6 }, 20);
    atomic.written('p', put('new'));
    atomic.story.settle();
    expect(altered.seen).toBe(1);
    expect(atomic.read('p')).toBe('new');
  });

  it('a state that a voter sends after the response, and that the lead refuses, changes nothing', () => {
    const atomic = withLead();
    const state = encodeState(must(atomic.story.stateAt(atomic.C, 'rows', atomic.key), 'C has the key'));
    alter(atomic.world, atomic.C, 'voteReply', { state }, 20);
    const refused = alter(atomic.world, atomic.A, 'voteReply', { verdict: 'suspect' });
    atomic.written('p', put('new'));
    atomic.story.settle();
    expect(refused.seen).toBe(1);
    expect(atomic.read('p')).toBe('new');
  });

  it('a get whose lead calls it blocked returns what the majority has voted for', () => {
    const atomic = new AtomicStory();
    atomic.written('p', put('old', { ttlSeconds: 1 }));
    atomic.world.run(2_000);
    const altered = alter(atomic.world, atomic.A, 'proposeReply', { kind: 'stepReply', verdict: 'blocked' });
    expect(atomic.read('p')).toBe('absent');
    expect(altered.seen).toBe(1);
  });

  it.each([
    { verdict: 'prepared', lacks: 'an intent', outcome: 'none' },
    { verdict: 'repeated', lacks: 'a receipt', outcome: 'unknown' },
  ])('a transaction fails if its primary is called $verdict without $lacks', ({ verdict, outcome }) => {
    const cluster = new TransactionStory();
    cluster.alone('a').written('p', put('old'));
    alter(cluster.world, cluster.story.preferences(cluster.key('a')).lead, 'stepReply', { verdict });
    const call = cluster.send('p', { a: put('new', { condition: 'absent' }), b: put('new') });
    expect(cluster.result(call)).toMatchObject({ failure: { code: 'internal', outcome } });
    expect(nameOf(cluster.alone('b').run('p', undefined))).toBe('absent');
  });
});
