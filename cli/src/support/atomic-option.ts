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
