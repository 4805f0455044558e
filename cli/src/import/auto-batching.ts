import { type ImportRecord, putsOf } from './read/record.ts';

/** The batches of an import that was given neither `--batch` nor `--concurrency`. They change no record's result. */
export class AutoBatching {
  readonly records = 100;
  /** A batch failed as a whole and for good, as behind a proxy that passes only `/v1/kv`. */
  isRefused = false;

  /** Atomic keys are batched by their client, and the order of a record's siblings matters in an `lww` bucket. */
  takes(record: ImportRecord): boolean {
    return !this.isRefused && record.atomic === undefined && putsOf(record).length === 1;
  }
}
