import { CircletError, type RawClient } from '@circlet/client/index.ts';
import { type ImportRecord, putsOf } from './record.ts';

const SAMPLE_MAX = 256;

/** Keys spread evenly over the stored records, all of them for a small file, to look for siblings after the import. */
export class Sample {
  #keys: { readonly bucket: string; readonly key: string; readonly siblings: number }[] = [];
  #seen = 0;
  #stride = 1;

  add(bucket: string, record: ImportRecord): void {
    const isSampled = this.#seen % this.#stride === 0;
    this.#seen++;
    if (!isSampled) return;
    this.#keys.push({
      bucket,
      key: record.key,
      siblings: putsOf(record).length + (record.exported?.deletes ?? 0),
    });
    if (this.#keys.length <= SAMPLE_MAX) return;
    this.#keys = this.#keys.filter((_, i) => i % 2 === 0);
    this.#stride *= 2;
  }

  /** How many keys could be read, and how many of those have more siblings than their record. */
  async check(client: RawClient): Promise<SampleResult> {
    const keys = [...new Map(this.#keys.map((each) => [`${each.bucket}\0${each.key}`, each])).values()];
    const results = await client.batch(keys.map(({ bucket, key }) => ({ op: 'get', bucket, key })));
    const extra = results.flatMap((found, i) =>
      found instanceof CircletError ? [] : [found.siblings.length + found.omitted - (keys[i]?.siblings ?? 0)],
    );
    return { keys: extra.length, withSiblings: extra.filter((count) => count > 0).length };
  }
}

export interface SampleResult {
  readonly keys: number;
  readonly withSiblings: number;
}
