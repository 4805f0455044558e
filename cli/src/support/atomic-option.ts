import { CircletError } from '@circlet/client/index.ts';
import { NAME_BYTES_MAX } from '@circlet/client/names.ts';
import { type Command, Option } from 'commander';

export interface AtomicOption {
  readonly atomic?: boolean | undefined;
}

export function addAtomicOption(command: Command, description = 'use the atomic key of this name'): void {
  command.addOption(
    new Option('--atomic', description).conflicts(['context', 'r', 'w', 'pr', 'pw', 'sloppy']),
  );
}

export const ATOMIC_BUCKET_BYTES_MAX = NAME_BYTES_MAX['bucket of atomic keys'];

export function mayHaveAtomicKeys(bucket: string): boolean {
  return Buffer.byteLength(bucket) <= ATOMIC_BUCKET_BYTES_MAX;
}

/** Whether a listing or write of atomic keys met an earlier release, or a proxy that passes only `/v1/kv`. */
export function lacksAtomicRoutes(error: unknown): boolean {
  return error instanceof CircletError && error.status === 404;
}
