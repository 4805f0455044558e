import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { ReadResult } from '../core/client.ts';
import { resultOfRead } from './objects/results.ts';
import { getObject, verifyContext } from './objects/get.ts';
import { touchObject } from './objects/touch.ts';
import { writeObject } from './objects/write.ts';
import type {
  ObjectGet,
  ObjectWrite,
  ObjectTouch,
  ClientContext,
  ObjectResult,
  ReadOutcome,
  ObjectServiceOptions,
} from './objects/contract.ts';

/** Runs gets, puts, deletes and touches of single keys, independently of HTTP. */
export class ObjectService {
  private readonly options: ObjectServiceOptions;

  constructor(options: ObjectServiceOptions) {
    this.options = options;
  }

  verifyContext(key: FullKey, token: string | undefined): ClientContext | undefined {
    return verifyContext(this.options, key, token);
  }

  get(get: ObjectGet): Promise<ObjectResult> {
    return getObject(this.options, get);
  }

  touch(touch: ObjectTouch): Promise<ObjectResult> {
    return touchObject(this.options, touch);
  }

  /**
   * Writes or deletes a key. Throws Refused if the write has an Idempotency-Key but could not be retried
   * safely.
   */
  write(write: ObjectWrite): Promise<ObjectResult> {
    return writeObject(this.options, write);
  }

  resultOfRead(
    get: Pick<ObjectGet, 'key' | 'bytesMax' | 'reconcile'>,
    read: ReadResult,
    request: 'get' | 'write',
  ): ReadOutcome | Promise<ReadOutcome> {
    return resultOfRead(this.options, get, read, request);
  }
}
