import { LAST_WRITE_WINS, SIBLINGS } from '@circlet/api/codes.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { type FullKey, splitKey } from '@circlet/shared/ring/key.ts';
import { Reconcilers as Loaded } from '@circlet/reconcile/reconcilers.ts';
import { mergedType } from '@circlet/reconcile/stored.ts';
import type { Part } from '../representation.ts';
import { NO_RECONCILERS, type Reconcile, type Reconcilers, type Unmerged } from './reconcile.ts';

/** The modules of `--reconcilers`, which merge the live values of a key. */
export interface Modules extends Reconcilers {
  close(): Promise<void>;
}

const RESERVED = [SIBLINGS, LAST_WRITE_WINS];
const NONE: Modules = { ...NO_RECONCILERS, close: () => Promise.resolve() };

/** A module that is refused is an alarm with its counter-example, and stops nothing. Rejects when the directory cannot be read. */
export async function loadModules(directory: string, log: (notice: LogEvent) => void): Promise<Modules> {
  if (directory === '') return NONE;
  const loaded = await Loaded.load(directory);
  const names = loaded.names.filter((name) => !RESERVED.includes(name));
  const shadowed = loaded.names
    .filter((name) => RESERVED.includes(name))
    .map((name) => ({ name, why: 'buckets mean something else by that name: give it another.' }));
  for (const { name, why } of [...loaded.refused, ...shadowed])
    log({ level: 'alarm', event: 'reconciler_refused', fields: { name, why } });
  const merging = new Map(names.map((name) => [name, mergingBy(loaded, name, log)]));
  return { names, by: (name) => merging.get(name), close: () => loaded.close() };
}

/** Merges that were too much for their module. It is started anew after each, and merges nothing for others meanwhile. */
const GIVEN_UP_MAX = 1_000;

function mergingBy(loaded: Loaded, name: string, log: (notice: LogEvent) => void): Reconcile {
  const givenUp = new Map<string, Unmerged>();
  return async (key, parts) => {
    const [first, ...others] = parts.filter(({ deleted }) => !deleted);
    // A write that a delete had not seen is there, as without the module.
    if (first === undefined || others.length === 0) return first;
    const tags = parts.map(({ etag }) => etag).join();
    const earlier = givenUp.get(tags);
    if (earlier !== undefined) return earlier;
    const merged = await loaded.merge(name, [first, ...others], placeOf(key));
    if (typeof merged !== 'string') return whole([first, ...others], merged);
    if (merged === 'timed_out' || merged === 'died') {
      const [oldest = ''] = givenUp.keys();
      if (givenUp.size === GIVEN_UP_MAX) givenUp.delete(oldest);
      givenUp.set(tags, merged);
    }
    log({ level: 'warn', event: 'reconciler_failed', fields: { name, why: merged } });
    return merged;
  };
}

function placeOf(key: FullKey) {
  const { bucket, key: name } = splitKey(key);
  return { bucket: Buffer.from(bucket).toString(), key: Buffer.from(name).toString() };
}

/** Metadata describes one write: what is left is what all of them say. */
function whole(parts: readonly [Part, ...Part[]], value: Uint8Array): Part {
  const [first, ...others] = parts;
  return {
    ...first,
    value,
    contentType: mergedType(parts),
    meta: first.meta.filter((entry) => others.every((other) => saysIt(other, entry))),
    writtenAtMs: Math.max(...parts.map(({ writtenAtMs }) => writtenAtMs)),
    // Of each of them there is something in it, which goes when that one does.
    ttlSeconds: undefined,
  };
}

function saysIt({ meta }: Part, [name, text]: Part['meta'][number]): boolean {
  return meta.some(([other, said]) => other === name && said === text);
}
