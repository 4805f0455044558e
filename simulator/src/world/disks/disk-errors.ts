/** Every simulated disk fails with SQLite's errors, whether they are real or injected. */
export { isCorruption, isDiskFull, isFatalStoreError } from '@circlet/storage/sqlite/errors.ts';
