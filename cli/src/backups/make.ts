import type { Backup } from '@circlet/shared/api/backups.ts';
import { CircletError } from '@circlet/client/index.ts';
import { pause } from '@circlet/client/transport/retry.ts';
import { reasonOf } from '../output/failure.ts';
import { pollThroughOutage } from '../support/with-retry.ts';

/** The admin calls that `makeBackups` needs. */
export interface BackupPort {
  backups(): Promise<readonly Backup[]>;
  /** Returns the node's state before the backup. */
  backUp(name: string): Promise<Backup>;
}

/** A backup's final state. `lost`: its node disappeared or restarted. `ignored`: the node never started it. */
export type BackupResult = Backup &
  (
    | { readonly outcome: 'done' | 'failed' | 'lost' | 'ignored' }
    | { readonly outcome: 'refused'; readonly refusal: string }
  );

const POLL_MS = 500;
/**
 * How long to wait for a report from a node. Nodes report once a second, and a restart takes several seconds.
 */
const SILENCE_MS_MAX = 15_000;

/** Starts a backup on each named storage node, and polls until all of them have ended. */
export async function makeBackups(
  port: BackupPort,
  names: readonly string[],
  onProgress: (running: readonly Backup[]) => void,
): Promise<readonly BackupResult[]> {
  const before = new Map((await port.backups()).map((backup) => [backup.name, backup]));
  // Nodes wait only a moment for each other, and one that is down must not keep the others from their backups.
  const starts = await Promise.allSettled(names.map((name) => port.backUp(name)));
  const ended = new Map<string, BackupResult>();
  const isAnyStarted = starts.some(({ status }) => status === 'fulfilled');
  for (const [i, start] of starts.entries()) {
    const state = before.get(names[i] ?? '');
    if (start.status === 'fulfilled') {
      // Otherwise, the earlier backup of a node that has just returned would count as the requested one.
      if (state?.status === 'unknown') before.set(state.name, start.value);
      continue;
    }
    if (!isAnyStarted || state === undefined || !(start.reason instanceof CircletError)) throw start.reason;
    ended.set(state.name, { ...state, outcome: 'refused', refusal: reasonOf(start.reason) });
  }
  const started = new Set<string>();
  const lastReportMs = new Map(names.map((name) => [name, performance.now()]));
  for (;;) {
    const askedMs = performance.now();
    const reports = await pollThroughOutage(() => port.backups());
    // The time without a coordinator is no silence of the nodes.
    for (const [name, ms] of lastReportMs) lastReportMs.set(name, ms + performance.now() - askedMs);
    const states = reports.filter(({ name }) => names.includes(name) && !ended.has(name));
    for (const state of states) {
      const previous = before.get(state.name);
      // A backup that was already running counts as the requested one.
      if (previous?.status === 'running' || state.begun !== previous?.begun) started.add(state.name);
      const isOurs = started.has(state.name);
      if (state.status === 'running') lastReportMs.set(state.name, performance.now());
      const isSilent = performance.now() - (lastReportMs.get(state.name) ?? 0) > SILENCE_MS_MAX;
      const outcome = isOurs ? outcomeOf(state, isSilent) : isSilent ? 'ignored' : undefined;
      if (outcome !== undefined) ended.set(state.name, { ...state, outcome });
    }
    if (ended.size === names.length) return names.flatMap((name) => ended.get(name) ?? []);
    onProgress(states.filter(({ name, status }) => status === 'running' && !ended.has(name)));
    await pause(POLL_MS);
  }
}

function outcomeOf({ status }: Backup, isSilent: boolean): 'done' | 'failed' | 'lost' | undefined {
  if (status === 'done' || status === 'failed') return status;
  return status === 'none' || isSilent ? 'lost' : undefined;
}
