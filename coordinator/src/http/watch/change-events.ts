import type { WatchChange as ChangeJson, WatchEventData } from '@circlet/shared/api/watch.ts';
import { splitKey } from '@circlet/shared/ring/key.ts';
import type { WatchChange } from '../../core/watch/contract.ts';
import type { AtomicService } from '../../service/atomic-service.ts';
import type { Buckets } from '../../service/buckets/buckets.ts';
import { batchBytesMax } from '../../service/limits.ts';
import type { ObjectService } from '../../service/object-service.ts';
import { Refused } from '../../service/problems.ts';
import { atomicJson } from '../atomic/atomic-key-space.ts';
import { valueJson } from '../kv/sibling-json.ts';

/** Encodes a server-sent event. An empty `id` makes the client forget the last one. */
export function encodeEvent<Name extends keyof WatchEventData>(
  name: Name,
  data: WatchEventData[Name],
  id?: string,
): Uint8Array {
  const idLine = id === undefined ? '' : id === '' ? 'id:\n' : `id: ${id}\n`;
  return Buffer.from(`event: ${name}\n${idLine}data: ${JSON.stringify(data)}\n\n`);
}

export interface ChangeEventsOptions {
  readonly service: ObjectService;
  readonly atomicService: AtomicService;
  readonly buckets: Buckets;
}

/** Encodes `change` events. Streams that share a read share its bytes, and one run of the bucket's reconciler. */
export class ChangeEvents {
  private readonly options: ChangeEventsOptions;
  private readonly encoded = new WeakMap<WatchChange, Promise<Uint8Array>>();

  constructor(options: ChangeEventsOptions) {
    this.options = options;
  }

  /** Rejects with Refused if the stored value is corrupt. */
  encode(change: WatchChange): Promise<Uint8Array> {
    let bytes = this.encoded.get(change);
    if (bytes === undefined) {
      const key = Buffer.from(splitKey(change.key).key).toString();
      bytes = this.stateOf(change).then((state) => encodeEvent('change', { key, ...state }));
      this.encoded.set(change, bytes);
    }
    return bytes;
  }

  private async stateOf({ key, result }: WatchChange): Promise<Omit<ChangeJson, 'key'>> {
    const { service, atomicService, buckets } = this.options;
    if (result.kind === 'absent') return { status: 404, revision: result.revision?.toString() };
    if (result.kind === 'found') {
      const shown = atomicService.resultOfValue(result, result.atMs);
      if (shown.kind === 'failed') throw new Refused(shown.problem);
      return atomicJson(shown.part);
    }
    const { reconcile } = buckets.cachedRulesFor(key) ?? (await buckets.rulesFor(key, 'read'));
    const bytesMax = batchBytesMax(reconcile);
    const shown = await service.resultOfRead({ key, bytesMax, reconcile }, result.read);
    if (shown.kind === 'failed') throw new Refused(shown.problem);
    const { status, token } = shown.representation;
    return status === 404 ? { status, context: token } : { ...valueJson(shown.representation), status };
  }
}
