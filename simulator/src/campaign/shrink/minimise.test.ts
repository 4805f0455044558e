import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Violation } from '../../checks/violation.ts';
import type { Outcome } from '../../swarm/outcome.ts';
import type { Plan, Step } from '../../swarm/plan.ts';
import { fakeClientStep, fakeCrash, fakeOutcome, fakePlan } from '../../../testing/fakes.ts';
import { minimise } from './minimise.ts';

const violation: Violation = { invariant: 'I3', atMs: 12_000, what: 'key-3 lost a write' };

/** Returns a fake run that violates I3 if the plan satisfies the predicate, and is vacuous otherwise. */
function failsWhen(isWanted: (plan: Plan) => boolean): (plan: Plan) => Outcome {
  return (plan) =>
    fakeOutcome(plan.seed, isWanted(plan) ? [violation] : [{ ...violation, invariant: 'vacuous' }]);
}

function hasClientStep({ steps }: Plan, id: number): boolean {
  return steps.some((step) => step.kind === 'client' && step.id === id);
}

function hasFault({ steps }: Plan, fault: string): boolean {
  return steps.some((step) => step.kind === 'fault' && step.fault === fault);
}

const busy: readonly Step[] = [
  ...Array.from({ length: 200 }, (_, i) => fakeClientStep(i)),
  fakeCrash(3000, 'n6'),
  fakeCrash(4000, 'n2'),
  { kind: 'fault', atMs: 5000, forMs: 100, fault: 'busFreeze' } as const,
  { kind: 'fault', atMs: 6000, forMs: 100, fault: 'clog', from: 'q', to: 'n7' } as const,
].toSorted((a, b) => a.atMs - b.atMs);

describe('plan shrinking', () => {
  it('shrinking ends with exactly the two operations and the fault that the failure needs', () => {
    const wanted = (plan: Plan) =>
      hasClientStep(plan, 17) && hasClientStep(plan, 93) && plan.steps.some((step) => hasPod(step, 'clog'));
    const { plan, outcome } = minimise(fakePlan(1, busy), failsWhen(wanted), { maxRuns: 1000 });
    expect(plan.steps).toEqual(
      [
        { kind: 'fault', atMs: 6000, forMs: 100, fault: 'clog', from: 'p', to: 'n1' },
        simple(17, 0),
        simple(93, 1),
      ].toSorted((a, b) => a.atMs - b.atMs),
    );
    expect(plan.shape).toMatchObject({
      storage: 1,
      coordinators: 1,
      zones: 1,
      replicas: 1,
      clients: 2,
      keys: 2,
    });
    expect(plan.shape).toMatchObject({ wallSkewMs: 0, drift: 0 });
    expect(plan.network).toEqual({ hopMs: 1, loss: 0, duplicate: 0, delay: 0, delayMs: 0 });
    expect(plan.busyMs).toBe(9301);
    expect(outcome.violations).toEqual([violation]);
  });

  it('shrinking keeps the parts of the cluster, the network and a step that the failure needs', () => {
    const wanted = ({ shape, network, steps }: Plan) =>
      shape.storage >= 4 &&
      shape.zones >= 2 &&
      shape.replicas >= 2 &&
      network.loss > 0 &&
      steps.some((step) => step.kind === 'client' && step.id === 17 && step.retries > 0) &&
      steps.some((step) => step.kind === 'fault' && step.fault === 'crash' && step.pod !== 'n1');
    const { plan } = minimise(fakePlan(1, busy), failsWhen(wanted), { maxRuns: 1000 });
    expect(plan.steps).toHaveLength(2);
    expect(plan.shape).toMatchObject({
      storage: 4,
      coordinators: 1,
      zones: 3,
      replicas: 2,
      clients: 1,
      keys: 1,
    });
    expect(plan.network).toMatchObject({ loss: 0.01, duplicate: 0, delay: 0 });
    expect(plan.steps.find(({ kind }) => kind === 'client')).toMatchObject({
      retries: 2,
      condition: undefined,
    });
  });

  it('shrinking removes faults rather than operations when either would do', () => {
    const wanted = (plan: Plan) => hasClientStep(plan, 17) || hasFault(plan, 'busFreeze');
    const { plan } = minimise(fakePlan(1, busy), failsWhen(wanted), { maxRuns: 1000 });
    expect(plan.steps).toEqual([simple(17, 0)]);
  });

  it('shrinking tries only clusters that can be founded and quorums that they can meet', () => {
    const everything = minimise(
      fakePlan(1, busy),
      failsWhen(() => true),
      { maxRuns: 1000 },
    );
    expect(everything.plan.steps).toEqual([]);
    const seen: Plan[] = [];
    const run = failsWhen((plan) => {
      seen.push(plan);
      return hasClientStep(plan, 17);
    });
    minimise(fakePlan(1, busy), run, { maxRuns: 1000 });
    for (const { shape, steps } of seen) {
      expect(shape.storage).toBeGreaterThanOrEqual(Math.max(shape.replicas, shape.zones));
      for (const step of steps) {
        if (step.kind === 'client') expect(step.quorum.r ?? 0).toBeLessThanOrEqual(shape.replicas);
        if (step.kind === 'client') expect(step.via).toBeLessThan(shape.coordinators);
        if (step.kind === 'client') expect(step.client).toBeLessThan(shape.clients);
        if (step.kind === 'client') expect(step.key).toBeLessThan(shape.keys);
      }
    }
  });

  it('shrinking keeps at least as many members as replicas, not counting spares', () => {
    const plan = fakePlan(1, busy);
    const seen: Plan[] = [];
    const run = failsWhen((offered) => {
      seen.push(offered);
      return hasClientStep(offered, 17);
    });
    minimise({ ...plan, shape: { ...plan.shape, spares: 1 } }, run, { maxRuns: 1000 });
    for (const { shape } of seen) expect(shape.storage - shape.spares).toBeGreaterThanOrEqual(shape.replicas);
  });

  it('shrinking also renames the pods in a topology change', () => {
    const change = { kind: 'fault', atMs: 100, forMs: 0, fault: 'change', weight: 1 } as const;
    const smallest = (step: Step) => {
      const run = failsWhen((plan) => hasFault(plan, 'change'));
      const { shape, steps } = minimise(fakePlan(1, [step]), run, { maxRuns: 1000 }).plan;
      return { storage: shape.storage, steps };
    };
    const replace = { ...change, verb: 'replace', names: ['n2', 'n7'], pod: 'n5' } as const;
    expect(smallest(replace)).toEqual({
      storage: 3,
      steps: [{ ...replace, names: ['n1', 'n3'], pod: 'n2' }],
    });
    const join = { ...change, verb: 'join', names: ['n6', 'n7'], pod: 'n6' } as const;
    expect(smallest(join)).toEqual({ storage: 1, steps: [{ ...join, names: ['n1'], pod: 'n1' }] });
    const cancel = { ...change, verb: 'cancel', names: [], pod: 'n6' } as const;
    expect(smallest(cancel)).toEqual({ storage: 1, steps: [{ ...cancel, pod: 'n1' }] });
  });

  it('shrinking returns a failing plan, repeats no run, and stays within its run limit', async () => {
    await fc.assert(
      fc.property(fc.nat(), fc.integer({ min: 1, max: 300 }), (salt, maxRuns) => {
        const plans: string[] = [];
        const isWanted = (plan: Plan) =>
          plans.length < 2 || (plan.steps.length * 7 + salt + plan.busyMs) % 3 > 0;
        const run = failsWhen((plan) => {
          plans.push(JSON.stringify(plan));
          return isWanted(plan);
        });
        const { plan, outcome, runs } = minimise(fakePlan(salt, busy), run, { maxRuns });
        expect(outcome.violations).toEqual([violation]);
        expect(plans).toContain(JSON.stringify(plan));
        expect(runs).toBe(plans.length);
        expect(runs).toBeLessThanOrEqual(maxRuns);
        expect(new Set(plans).size).toBe(plans.length);
      }),
      { numRuns: 50 },
    );
  });

  it('shrinking is deterministic and reports its progress', () => {
    const run = failsWhen((plan) => hasClientStep(plan, 17));
    const once: string[] = [];
    const again: string[] = [];
    minimise(fakePlan(1, busy), run, { maxRuns: 500, progress: (line) => once.push(line) });
    minimise(fakePlan(1, busy), run, { maxRuns: 500, progress: (line) => again.push(line) });
    expect(again).toEqual(once);
    expect(once.at(-1)).toMatch(/^\d+ runs, steps: 1 operations, 0 faults, 1 storage nodes, /);
  });

  it('shrinking refuses a plan that passes', () => {
    expect(() => minimise(fakePlan(9), (plan) => fakeOutcome(plan.seed), { maxRuns: 10 })).toThrow(
      'The plan of seed 9 violates nothing, so there is nothing to shrink.',
    );
  });
});

function hasPod(step: Step, fault: string): boolean {
  return step.kind === 'fault' && step.fault === fault;
}

/** Returns the operation as it is after shrinking to the smallest cluster. */
function simple(id: number, index: number): Step {
  return fakeClientStep(id, {
    client: index,
    key: index,
    via: 0,
    quorum: { r: 1, w: 1, sloppy: true, timeoutMs: 1000 },
    session: false,
    retries: 0,
    condition: undefined,
    returnValue: false,
    bytes: 0,
  });
}
