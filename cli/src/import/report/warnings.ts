import type { RawClient } from '@circlet/client/index.ts';
import { reasonOf } from '../../output/failure.ts';
import { formatCount, plural } from '../../output/human.ts';
import { leftOutLocks } from '../../support/locks.ts';
import type { Destination, Destinations } from '../destinations.ts';
import { lostWithValueAlone } from '../read/export-line.ts';
import { type AnyRecord, hasSiblings, type ImportRecord, putsOf } from '../read/record.ts';
import { Sample } from '../read/sample.ts';
import type { Tally } from './tally.ts';
import { hidesSiblings } from '../target.ts';

export interface WarningsOptions {
  readonly client: RawClient;
  readonly destinations: Destinations;
  readonly tally: Tally;
  /** The import adds its values to those that are there. */
  readonly isAdding: boolean;
  /** `--key key --value value`, which is how earlier releases read an export. */
  readonly isValueAlone: boolean;
  readonly restartTtls: boolean;
}

/** Records can have any number of different fields. */
const DROPPED_NAMED_MAX = 20;

/** Finds what an import did that its user may not expect, though every record was stored. */
export class Warnings {
  readonly #options: WarningsOptions;
  readonly #sample = new Sample();
  readonly #lost = new Map<string, number>();
  readonly #dropped = new Set<string>();
  readonly #withSiblings = new Map<Destination, number>();
  #withTtlAlone = 0;

  constructor(options: WarningsOptions) {
    this.#options = options;
  }

  onStored(record: ImportRecord): void {
    const destination = this.#options.destinations.of(record);
    if (this.#options.isAdding && record.atomic === undefined) this.#sample.add(destination.bucket, record);
    if (hasSiblings(record))
      this.#withSiblings.set(destination, (this.#withSiblings.get(destination) ?? 0) + 1);
    for (const { ttlSeconds = 0, expiresAtMs } of putsOf(record))
      if (ttlSeconds > 0 && expiresAtMs === undefined) this.#withTtlAlone++;
    this.#countLost(record);
  }

  onFailed(record: AnyRecord): void {
    if (record.kind === 'malformed') this.#countLost(record);
  }

  /** The fields of an export mean nothing to its user, so their effects are named instead. */
  #countLost(record: AnyRecord): void {
    const aspects = this.#options.isValueAlone ? lostWithValueAlone(record.source) : undefined;
    for (const aspect of aspects ?? []) this.#lost.set(aspect, (this.#lost.get(aspect) ?? 0) + 1);
    if (aspects !== undefined || record.kind === 'malformed') return;
    for (const name of record.dropped ?? [])
      if (this.#dropped.size <= DROPPED_NAMED_MAX) this.#dropped.add(name);
  }

  #droppedFields(): string | false {
    // Records are stored concurrently, so the order in which their fields were met varies.
    const names = [...this.#dropped]
      .toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }))
      .map((name, i) => (i < DROPPED_NAMED_MAX ? JSON.stringify(name) : 'and others'));
    return (
      names.length > 0 &&
      `--value dropped the ${names.length === 1 ? 'field' : 'fields'} ${names.join(', ')}. To keep another store's expiry and binary values, see docs/migrating.md.`
    );
  }

  /** Only an import that has finished spends a request on reading a sample of its keys. */
  async all(isFinished: boolean, hasProperties: boolean): Promise<string[]> {
    const { tally, restartTtls } = this.#options;
    const destinations = this.#options.destinations.all;
    const buckets = destinations.length > 1 ? 'their buckets' : destinations[0]?.bucket;
    const loweredRevisions = destinations.reduce((sum, { atomic }) => sum + atomic.loweredRevisions, 0);
    const unread = destinations.find(({ target }) => target.unreadable !== undefined);
    const hidden: (string | false)[] = [];
    for (const [destination, keys] of this.#withSiblings)
      hidden.push(await hiddenSiblings(destination, keys));
    const lost = [...this.#lost].map(([aspect, count]) => `${aspect} (${plural(count, 'record')})`);
    const warnings: (string | false)[] = [
      isFinished &&
        tally.read === 0 &&
        !hasProperties &&
        'the input holds no records, so nothing was imported.',
      isFinished &&
        tally.read > 0 &&
        tally.skipped === tally.read &&
        `--skip skipped all ${plural(tally.read, 'record')}, so nothing was imported.`,
      lost.length > 0 &&
        `this is an export, and --key key --value value drops its ${lost.join(', ')}. Leave out both options to import all of it.`,
      this.#droppedFields(),
      tally.expiredValues > 0 &&
        `left out ${plural(tally.expiredValues, 'value that has', 'values that have')} expired. --restart-ttls stores those that have a "ttlSeconds", with that much time.`,
      tally.locks > 0 && leftOutLocks(tally.locks),
      this.#withTtlAlone > 0 &&
        !restartTtls &&
        `the TTL of ${plural(this.#withTtlAlone, 'value')} began again, because the export has no "expiresAt". A value that has expired since the export is valid again.`,
      ...hidden,
      isFinished && (await this.#newSiblings()),
      tally.unchecked > 0 &&
        `${plural(tally.unchecked, 'record')} with a TTL could not be read back, because the token may not read ${buckets}. One that an earlier import stored, and that has expired since, is not stored again.`,
      loweredRevisions > 0 &&
        `${plural(loweredRevisions, 'atomic key has', 'atomic keys have')} a lower revision than in the export. Reset the fencing tokens that other systems have stored.`,
      unread?.target.unreadable !== undefined &&
        `cannot read the properties of ${unread.bucket}, so its TTL and reconcile were not considered: ${reasonOf(unread.target.unreadable)}.`,
    ];
    return warnings.filter((warning) => warning !== false);
  }

  async #newSiblings(): Promise<string | false> {
    const { keys, withSiblings } = await this.#sample.check(this.#options.client);
    return (
      withSiblings > 0 &&
      `${formatCount(withSiblings)} of ${plural(keys, 'key')} checked now ${withSiblings === 1 ? 'has' : 'have'} siblings: the import added its value beside an earlier value or a delete. Import with --replace to keep only the imported value.`
    );
  }
}

async function hiddenSiblings({ bucket, target }: Destination, keys: number): Promise<string | false> {
  const properties = await target.properties();
  const effect = properties.reconcile === 'lww' ? 'keeps one value and drops the others' : 'merges them';
  return (
    hidesSiblings(properties) &&
    `${plural(keys, 'key has', 'keys have')} siblings in the export, but ${bucket} has reconcile=${properties.reconcile}, which ${effect}. To keep them, import into a bucket with reconcile=siblings.`
  );
}
