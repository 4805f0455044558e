import type { Backup } from '@circlet/api/backups.ts';

/** Asks storage pods for a backup each, all at the same time, and waits until every one has ended. */
export interface BackupPort {
  backups(): Promise<readonly Backup[]>;
  backUp(name: string): Promise<void>;
}

export interface Patience {
  readonly now: () => number;
  readonly sleep: (ms: number) => Promise<void>;
}

/** `lost`: its pod is gone, or was started again. `ignored`: it was asked, and nothing came of it. */
export type Ended = Backup & { readonly outcome: 'done' | 'failed' | 'lost' | 'ignored' };

const POLL_MS = 500;
/** Pods are heard once a second, and one that is started again needs some. */
const SILENCE_MS_MAX = 15_000;

export async function makeBackups(
  port: BackupPort,
  names: readonly string[],
  { now, sleep }: Patience,
  tell: (running: readonly Backup[]) => void,
): Promise<readonly Ended[]> {
  const before = new Map((await port.backups()).map((of) => [of.name, of]));
  for (const name of names) await port.backUp(name);
  const ended = new Map<string, Ended>();
  const begun = new Set<string>();
  const heardMs = new Map(names.map((name) => [name, now()]));
  for (;;) {
    const states = (await port.backups()).filter(({ name }) => names.includes(name) && !ended.has(name));
    for (const state of states) {
      const was = before.get(state.name);
      // One that was running already is as good.
      if (was?.status === 'running' || state.begun !== was?.begun) begun.add(state.name);
      const isOurs = begun.has(state.name);
      if (state.status === 'running') heardMs.set(state.name, now());
      const isSilent = now() - (heardMs.get(state.name) ?? 0) > SILENCE_MS_MAX;
      const outcome = isOurs ? outcomeOf(state, isSilent) : isSilent ? 'ignored' : undefined;
      if (outcome !== undefined) ended.set(state.name, { ...state, outcome });
    }
    if (ended.size === names.length) return names.flatMap((name) => ended.get(name) ?? []);
    tell(states.filter(({ name, status }) => status === 'running' && !ended.has(name)));
    await sleep(POLL_MS);
  }
}

function outcomeOf({ status }: Backup, isSilent: boolean): Ended['outcome'] | undefined {
  if (status === 'done' || status === 'failed') return status;
  return status === 'none' || isSilent ? 'lost' : undefined;
}
