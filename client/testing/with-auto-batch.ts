import { vi } from 'vitest';
import type * as Connect from '../src/connect.ts';
import { isRecord } from '../src/option-types.ts';

/**
 * Vitest runs this before each file of the project `auto-batch`, which repeats the tests of the client and the adapters with
 * `autoBatch` on. A test that counts or scripts the requests of concurrent calls passes `autoBatch: false` itself.
 */
vi.mock(import('../src/connect.ts'), async (importOriginal) => {
  const original = await importOriginal();
  const connect = (options: Partial<Connect.ConnectOptions> = {}): Connect.Circlet => {
    if (!isRecord(options)) return original.connect(options);
    const batching = { autoBatch: true, ...options } as Connect.ConnectOptions;
    return (batching.transport ?? batching.fetch) ? original.clientOf(batching) : original.connect(batching);
  };
  return { ...original, connect };
});
