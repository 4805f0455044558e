import { CircletError, type ErrorDetails, type KeyRef } from '../errors.ts';

/** A transaction was refused because of one of its keys. Nothing was written, and `code` says why. */
export class TransactionError extends CircletError {
  override name = 'TransactionError';
  readonly bucket: string;
  readonly #key: string;

  constructor(at: KeyRef, why: string, details: ErrorDetails) {
    super(
      `A transaction was refused at a key in bucket ${JSON.stringify(at.bucket)} (see error.key): ${why}`,
      {
        ...details,
        outcome: 'none',
      },
    );
    this.bucket = at.bucket;
    this.#key = at.key;
  }

  get key(): string {
    return this.#key;
  }
}
