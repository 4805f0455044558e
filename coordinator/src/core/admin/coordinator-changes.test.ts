import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { encodeTopology, Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { beforeEach, expect, it } from 'vitest';
import { Admission } from '../admission/admission.ts';
import { Coordinator, type CoordinatorEvent } from '../coordinator.ts';
import type { CoordinatorEffect } from '../cycle.ts';
import { nodeReport } from '../../../testing/node-report.ts';
import { DIGEST_KEY, TOPOLOGY } from '../../../testing/scripted-env.ts';

/** a, b and c are active, and d is leaving. */
const LEAVING: Topology = {
  ...TOPOLOGY,
  members: TOPOLOGY.members
    .slice(0, 4)
    .map((each) => ({ ...each, state: each.name === 'd' ? ('leaving' as const) : ('active' as const) })),
};
let coordinator: Coordinator;
let effects: CoordinatorEffect[];
let nowMs: number;

beforeEach(() => {
  nowMs = 100;
  effects = [];
  coordinator = new Coordinator({
    cluster: 'test',
    clusterKey: DIGEST_KEY,
    admission: new Admission(),
    siblingsMax: 10,
  });
  handle({ kind: 'start' });
  handle({ kind: 'bus', up: true });
  receive('a', { kind: 'topologyResponse', document: encodeTopology(LEAVING) });
  for (const name of ['a', 'c', 'd']) ackHeartbeat(name);
  effects = [];
});

function handle(event: CoordinatorEvent): void {
  effects.push(...coordinator.handle(event, { monoMs: nowMs, wallMs: 0 }));
}

function receive(name: string, message: Message): void {
  const { digest } = new Ring(LEAVING, DIGEST_KEY);
  const frame = { cluster: 'x', toBoot: undefined, number: 0, epoch: 9, topology: digest };
  const from: FrameHeader = { ...frame, role: 'storage', name, boot: `boot-${name}` };
  handle({ kind: 'message', from, message });
}

function ackHeartbeat(name: string, writable = true): void {
  receive(name, {
    kind: 'heartbeatAck',
    ...nodeReport({ sentMs: nowMs, monoMs: 5_000, writable }),
    canCommit: writable,
  });
}

function requestChange(): void {
  const change = { verb: 'leave', names: ['b'], weight: 0 } as const;
  handle({ kind: 'change', request: { id: 7, change, commits: 'd'.repeat(16) } });
}

const sentRequests = () =>
  effects.flatMap((effect) =>
    effect.kind === 'send' && effect.message.kind === 'changeRequest'
      ? [{ name: effect.to.name, id: effect.message.id }]
      : [],
  );
const responses = () => effects.flatMap((effect) => (effect.kind === 'respond' ? [effect.answer] : []));

it('a coordinator sends a change request only to usable, active members', () => {
  requestChange();
  expect(sentRequests().map(({ name }) => name)).toEqual(['a']);
  const { id = -1 } = sentRequests()[0] ?? {};
  handle({ kind: 'undelivered', to: { role: 'storage', name: 'a' }, ids: [id] });
  expect(sentRequests().map(({ name }) => name)).toEqual(['a', 'c']);
  handle({ kind: 'undelivered', to: { role: 'storage', name: 'c' }, ids: [id] });
  expect(responses()).toEqual([{ kind: 'noResponse', why: 'unreachable' }]);
});

// Such a member cannot persist a proposal, so retrying it would never succeed.
it('a coordinator sends no change request to a member whose disk is full', () => {
  ackHeartbeat('a', false);
  requestChange();
  expect(sentRequests().map(({ name }) => name)).toEqual(['c']);
});

it('a coordinator tries the next member when the change timer fires', () => {
  requestChange();
  nowMs += 2_000;
  for (const effect of effects.slice())
    if (effect.kind === 'schedule' && effect.timer.kind === 'change')
      handle({ kind: 'timer', timer: effect.timer });
  expect(sentRequests().map(({ name }) => name)).toEqual(['a', 'c']);
});

it('a coordinator returns a member’s response with its epoch, and logs a response that does not fit', () => {
  requestChange();
  const { id = -1 } = sentRequests()[0] ?? {};
  const response = {
    kind: 'changeResponse',
    id,
    digest: 'd'.repeat(16),
    document: new Uint8Array(0),
    reason: '',
  } as const;
  receive('a', { ...response, status: 'planned' });
  expect(responses()).toEqual([]);
  expect(effects.some((each) => each.kind === 'log' && each.entry.event === 'unexpected_answer')).toBe(true);
  receive('a', { ...response, status: 'chosen' });
  expect(responses()).toMatchObject([{ kind: 'changeStatus', status: 'chosen', epoch: 9 }]);
});

it('a change request fails as unreachable while the bus is down', () => {
  handle({ kind: 'bus', up: false });
  requestChange();
  expect(responses()).toEqual([{ kind: 'noResponse', why: 'unreachable' }]);
});
