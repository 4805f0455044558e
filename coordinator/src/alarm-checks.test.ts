import { Alarms, lastingAlarms } from '@circlet/shared/diagnostics/alarms.ts';
import { EventLog } from '@circlet/shared/diagnostics/event-log.ts';
import { describe, expect, it } from 'vitest';
import { alarmChecks } from './alarm-checks.ts';
import { type ClientOutcome, RefusedClients } from './telemetry/refused-clients.ts';

interface Traffic {
  readonly address: string;
  readonly outcome: ClientOutcome;
  readonly perMinute: number;
}

/** A coordinator's alarms in virtual time. */
class Coordinator {
  readonly bus = { unreachable: new Map<string, string>() };
  readonly raised: string[] = [];
  private readonly events = new EventLog();
  private nowMs = 1e9;
  private process = this.start();

  replace(): void {
    this.process = this.start();
  }

  /** Returns the texts of the alarms that last at the end. */
  pass(seconds: number, ...traffic: readonly Traffic[]): string[] {
    for (let second = 0; second < seconds; second++) {
      for (const { address, outcome, perMinute } of traffic) {
        const dueBy = (time: number) => Math.floor((time * perMinute) / 60);
        for (let i = dueBy(second); i < dueBy(second + 1); i++) this.process.clients.record(address, outcome);
      }
      this.process.alarms.tick(this.nowMs);
      this.nowMs += 1_000;
    }
    return lastingAlarms(this.events, this.nowMs).map(({ text }) => text);
  }

  private start() {
    const clients = new RefusedClients(this.events, this.nowMs);
    const checks = alarmChecks(this.bus, clients);
    return { clients, alarms: new Alarms('c', this.events, ({ event }) => this.raised.push(event), checks) };
  }
}

const from = (address: string, outcome: ClientOutcome, perMinute = 60): Traffic => ({
  address,
  outcome,
  perMinute,
});
const UNAUTHORIZED = [expect.stringContaining('get 401')];

describe('nats_server_lost', () => {
  it('names a server that has been unreachable for three minutes', () => {
    const coordinator = new Coordinator();
    coordinator.bus.unreachable.set('nats-1:4222', 'refused');
    expect(coordinator.pass(180)).toEqual([]);
    expect(coordinator.pass(1)).toEqual(['The NATS server nats-1:4222 is unreachable.']);
  });

  it('is raised after 45 s if two servers are unreachable at once', () => {
    const coordinator = new Coordinator();
    coordinator.bus.unreachable.set('nats-0:4222', 'refused').set('nats-1:4222', 'refused');
    expect(coordinator.pass(45)).toEqual([]);
    expect(coordinator.pass(1)).toEqual(['2 NATS servers are unreachable at once.']);
  });

  it('is not raised by a slow rollout, in which some server is always away', () => {
    const coordinator = new Coordinator();
    for (const server of ['nats-2', 'nats-1', 'nats-0']) {
      coordinator.bus.unreachable.set(server, 'refused');
      coordinator.pass(150);
      coordinator.bus.unreachable.clear();
    }
    expect(coordinator.raised).toEqual([]);
  });
});

describe('clients_refused', () => {
  it('is raised three minutes after the only application is locked out, and ends when it is served', () => {
    const coordinator = new Coordinator();
    coordinator.pass(60, from('app', 'served'));
    expect(coordinator.pass(179, from('app', 'token'))).toEqual([]);
    expect(coordinator.pass(1, from('app', 'token'))).toEqual(UNAUTHORIZED);
    expect(coordinator.pass(7_200, from('app', 'token'))).toEqual(UNAUTHORIZED);
    expect(coordinator.pass(30, from('app', 'served'))).toEqual([]);
  });

  it('is raised if the apply that locks the only application out also replaces the coordinator', () => {
    const coordinator = new Coordinator();
    coordinator.pass(3_600, from('app', 'served'));
    coordinator.replace();
    expect(coordinator.pass(180, from('app', 'handshake', 12))).toEqual([
      expect.stringContaining('handshake'),
    ]);
  });

  it('is raised if two of three clients are refused, although the third sends most requests', () => {
    const traffic = [from('a', 'token', 6), from('b', 'token', 6), from('c', 'served', 600)];
    expect(new Coordinator().pass(180, ...traffic)).toEqual(UNAUTHORIZED);
  });

  it.each([
    {
      what: 'a stray client that retries in a loop on an idle cluster',
      traffic: [from('x', 'token', 6_000)],
    },
    {
      what: 'a stray client beside a quiet application',
      traffic: [from('x', 'handshake', 6_000), from('app', 'served', 6)],
    },
    { what: 'a few probes without a token', traffic: [from('x', 'token', 4), from('y', 'token', 4)] },
  ])('is not raised by $what, also after a rollout', ({ traffic }) => {
    const coordinator = new Coordinator();
    coordinator.pass(600, ...traffic);
    coordinator.replace();
    coordinator.pass(600, ...traffic);
    expect(coordinator.raised).toEqual([]);
  });

  it('is not raised by a revoked client that is left over when the others go idle', () => {
    const coordinator = new Coordinator();
    coordinator.pass(60, from('x', 'served'), from('app', 'served'));
    coordinator.pass(60, from('x', 'token'), from('app', 'served'));
    coordinator.pass(600, from('x', 'token'));
    expect(coordinator.raised).toEqual([]);
  });

  it('is not raised by a stray client at an address that was served long ago', () => {
    const coordinator = new Coordinator();
    coordinator.pass(60, from('x', 'served'));
    coordinator.pass(900);
    coordinator.pass(600, from('x', 'token'));
    expect(coordinator.raised).toEqual([]);
  });
});
