import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Place } from './contract.ts';
import { LOADING_MAX, type Limits, MODULES_MAX, SLOW_LOAD_MS } from './limits.ts';
import { moduleName } from './module-name.ts';
import { Reconciler } from './reconciler.ts';
import type { StoredValue } from './stored.ts';

/**
 * Why a merge gave no value. The siblings are unchanged, and the client receives them instead.
 *
 * - `threw`: the module threw, or returned a value that cannot be stored or has lost a number's digits;
 * - `timed_out`: the merge exceeded its time limit;
 * - `too_large`: the siblings or the result exceed their size limit;
 * - `died`: the process ended during the merge, usually out of memory;
 * - `busy`: the process is restarting, or its queue is full or too slow;
 * - `unknown`: there is no module of that name, or it was refused.
 */
export type MergeFailure = 'threw' | 'timed_out' | 'too_large' | 'busy' | 'unknown' | 'died';

export interface RefusedModule {
  readonly name: string;
  /** A few lines of explanation. They may quote the module's samples, but never stored data. */
  readonly why: string;
}

/** The modules of a directory, each in a process of its own. */
export class Reconcilers {
  readonly refused: readonly RefusedModule[];
  private readonly byName: ReadonlyMap<string, Reconciler>;

  /**
   * Loads and checks every module in a directory, without subdirectories. A refused module is listed in
   * `refused` and does not affect the others. Rejects only if the directory cannot be read. `onSlow` gets the name of a
   * module that keeps the caller waiting.
   */
  static async load(
    directory: string,
    limits: Limits,
    onSlow?: (name: string) => void,
  ): Promise<Reconcilers> {
    const files = (await readdir(directory)).filter((file) => moduleName(file) !== undefined).toSorted();
    const byName = new Map<string, Reconciler>();
    const refused: RefusedModule[] = [];
    // One iterator for all loaders: each takes the next module when it is done with one.
    const modules = [...Map.groupBy(files, (file) => moduleName(file) ?? '')].entries();
    const runLoader = async (): Promise<void> => {
      for (const [index, [name, sameName]] of modules) {
        const obstacle = obstacleTo(sameName, index);
        const file = join(directory, sameName.join());
        const slow = setTimeout(() => onSlow?.(name), SLOW_LOAD_MS);
        const loaded = obstacle === undefined ? await Reconciler.load(file, limits) : { refused: obstacle };
        clearTimeout(slow);
        if (loaded instanceof Reconciler) byName.set(name, loaded);
        else refused.push({ name, why: loaded.refused });
      }
    };
    await Promise.all(Array.from({ length: LOADING_MAX }, runLoader));
    return new Reconcilers(byName, refused);
  }

  private constructor(byName: ReadonlyMap<string, Reconciler>, refused: readonly RefusedModule[]) {
    this.byName = byName;
    this.refused = refused.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** The sorted names of the accepted modules. */
  get names(): readonly string[] {
    return [...this.byName.keys()].toSorted();
  }

  /**
   * Returns the merged value, to be stored with the {@link mergedType} of the siblings. It never rejects, and
   * takes at most twice the merge time limit: once in the queue and once to run.
   */
  async merge(
    name: string,
    siblings: readonly StoredValue[],
    place: Place,
  ): Promise<Uint8Array | MergeFailure> {
    return (await this.byName.get(name)?.merge(siblings, place)) ?? 'unknown';
  }

  /** Ends the processes. Running merges return `died`, and later ones `busy`. */
  async close(): Promise<void> {
    await Promise.all([...this.byName.values()].map(async (reconciler) => await reconciler.close()));
  }
}

function obstacleTo(files: readonly string[], index: number): string | undefined {
  if (files.length > 1) return `${files.join(' and ')} have the same name.`;
  return index < MODULES_MAX ? undefined : `there are more than ${MODULES_MAX} modules.`;
}
