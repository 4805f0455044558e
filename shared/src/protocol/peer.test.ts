import { expect, it } from 'vitest';
import { anyKinds } from '../../testing/messages.ts';
import { canCommit, coordinatorHeartbeat, laneFor, OWN_CAPABILITIES, Peer, termsOf } from './peer.ts';
import { sampleOf } from '../../testing/sample.ts';

const ACK = {
  ...(await sampleOf(anyKinds.heartbeatAck, 1)),
  liveKeys: undefined,
  capabilities: undefined,
  canCommit: undefined,
};
const HEARTBEAT = { kind: 'heartbeat', id: 0, sentMs: 0 } as const;
const PROPOSAL = {
  ...(await sampleOf(anyKinds.propose, 1)),
  writer: 'a writer',
  lane: 0,
  sequence: 0,
  terms: undefined,
};
const ALL = ['touch', 'browse', 'resize', 'removal', 'receiptTerms'] as const;

function peerAfter(...messages: Parameters<Peer['learn']>[0][]): Peer {
  const peer = new Peer();
  for (const message of messages) peer.learn(message);
  return peer;
}

it.each([
  ['nothing', [], []],
  ["today's heartbeat", ALL, [coordinatorHeartbeat(0)]],
  ['capabilities that its id contradicts', ['touch'], [{ ...HEARTBEAT, id: 3, capabilities: 1 }]],
  ['a capability of a later release', ['browse'], [{ ...ACK, capabilities: 2 ** 40 + 2 }]],
  ['only the heartbeat id 0', [], [HEARTBEAT]],
  ['only the heartbeat id 1', ['resize'], [{ ...HEARTBEAT, id: 1 }]],
  ["only today's heartbeat id", ['resize', 'removal'], [{ ...HEARTBEAT, id: coordinatorHeartbeat(0).id }]],
  ['an ack without a tail', [], [ACK]],
  ['a count of keys once', ['touch', 'browse'], [{ ...ACK, liveKeys: { keys: 0 } }, ACK]],
  ['the response to a probe', ['touch', 'browse'], [await sampleOf(anyKinds.releaseResponse, 1)]],
] as const)('a peer that has sent %s can do %j', (_, expected, messages) => {
  const peer = peerAfter(...messages);
  expect(ALL.filter((capability) => peer.can(capability))).toEqual(expected);
});

it('the obstacle to a reap round tells whether a node can commit only if its ack does not', () => {
  const reaping = { waitsFor: 'space', dead: 0 } as const;
  expect(canCommit({ ...ACK, reaping })).toBe(false);
  expect(canCommit({ ...ACK, reaping, canCommit: true })).toBe(true);
  expect(canCommit({ ...ACK, reaping: { waitsFor: 'hints', dead: 0 } })).toBe(true);
});

it.each([
  [{ isNumbered: false, lifetimeMs: undefined }, 0],
  [{ isNumbered: true, lifetimeMs: undefined }, 1],
  [{ isNumbered: true, lifetimeMs: 7_000 }, 14_001],
])(
  'the terms %j travel as the lane %i only to and from a peer that does not know the field',
  (terms, lane) => {
    expect(laneFor(peerAfter(ACK), { lane: 0, terms })).toBe(lane);
    expect(termsOf({ ...PROPOSAL, lane })).toEqual(terms);
    expect(laneFor(peerAfter({ ...ACK, capabilities: OWN_CAPABILITIES }), { lane: 0, terms })).toBe(0);
    expect(termsOf({ ...PROPOSAL, terms })).toEqual(terms);
  },
);

it('a write without an Idempotency-Key keeps its lane, and has no terms', () => {
  expect(laneFor(new Peer(), { lane: 5 })).toBe(5);
  expect(termsOf({ ...PROPOSAL, writer: undefined, lane: 5 })).toBeUndefined();
});
