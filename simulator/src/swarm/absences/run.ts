import { must } from '@circlet/shared/assert.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { actionOf, atomicKeyNamed } from '../../scenarios/atomic-calls.ts';
import { keyNamed, type Story } from '../../scenarios/story.ts';
import { type HttpOutcome, HttpRun } from '../buckets/http-run.ts';
import { Draw } from '../draw.ts';
import type { FaultStep, Plan } from '../plan.ts';
import { plainShapeOf } from '../variables/run.ts';
import { CATCH_UP_MS } from './draw-absences.ts';

/** The Merkle trees of a small store would repair every gap at once, which takes hours in a large one. */
const WITHOUT_TREES = { everyMs: 1e12, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 1 };
const READY_MS = 250;

/**
 * Checks rule 60 in a new world: while one node at a time is absent, hints and catching up alone bring every acknowledged
 * write to all its owners. Nothing is read, and no trees are compared.
 */
export function runAbsences(original: Plan): Promise<HttpOutcome> {
  const { faults, busyMs, writesPerSecond } = must(original.absences, 'the plan has absences');
  const shape = { ...plainShapeOf(original.shape), repair: WITHOUT_TREES };
  const network = { ...original.network, loss: 0, duplicate: 0, delay: 0 };
  return HttpRun.of({ seed: original.seed, shape, network, steps: faults, busyMs }, async (run) => {
    const { story, world } = run.gateways;
    const draw = new Draw(original.seed);
    const timeoutMs = draw.pick([500, 1_000, 5_000]);
    const written: { readonly key: FullKey; readonly name: string; readonly atMs: number }[] = [];
    const crashes = faults.filter((step) => step.fault === 'crash' && step.pod === 'p');
    const startMs = world.nowMs;
    const writeNext = (n: number): void => {
      if (world.nowMs >= startMs + busyMs) return;
      const isAtomic = draw.chance(0.3);
      const name = `${isAtomic ? 'atomic' : 'key'}-${n}`;
      const key = isAtomic ? atomicKeyNamed(name) : keyNamed(name);
      const atMs = world.nowMs;
      const via = draw.pick(world.coordinators);
      // A coordinator gets requests only once it is ready, and its crash loses the copies that it has yet to send.
      const isNear = ({ atMs: crashMs }: FaultStep): boolean => Math.abs(startMs + crashMs - atMs) < READY_MS;
      if (via !== 'p' || !crashes.some(isNear))
        write(story, { via, key, isAtomic, timeoutMs }, () => written.push({ key, name, atMs }));
      world.time.after(draw.waitMs(writesPerSecond / 1000), () => writeNext(n + 1));
    };
    writeNext(0);
    await run.playFaults();
    await run.gateways.run(CATCH_UP_MS);
    if (written.length === 0) run.blame('vacuous', 'no write succeeded beside the absences');
    for (const { key, name, atMs } of written) {
      const lacking = story
        .ownersOf(key)
        .find((owner) => (story.stateAt(owner, 'rows', key)?.siblings.length ?? 0) === 0);
      if (lacking !== undefined)
        run.blame(
          'I3',
          `${lacking} has not caught up with ${name}, which was written at ${Math.round(atMs)} ms`,
        );
    }
  });
}

interface Write {
  readonly via: string;
  readonly key: FullKey;
  readonly isAtomic: boolean;
  readonly timeoutMs: number;
}

function write(story: Story, { via, key, isAtomic, timeoutMs }: Write, onWritten: () => void): void {
  const { world } = story;
  if (isAtomic) {
    const action = actionOf(world, { kind: 'put', value: 1 }, undefined);
    world.submitAtomic(via, { key, action, atMs: story.wallMs, timeoutMs }, ({ result }) => {
      if (result.kind === 'written') onWritten();
    });
  } else {
    story.put(via, 'v', {
      key,
      timeoutMs,
      onResponse: ({ response }) => response?.kind === 'written' && onWritten(),
    });
  }
}
