import type { Accepted, FailedCheck } from './check.ts';
import type { Place } from './contract.ts';
import type { StoredValue } from './stored.ts';

/**
 * The IPC between a coordinator and a module's process, which first reports its check and then responds to
 * one merge request at a time.
 */
export interface ModuleRequest {
  readonly siblings: readonly StoredValue[];
  readonly place: Place;
}

export type MergeResponse = Uint8Array | 'threw' | 'too_large';

export type ModuleMessage = Accepted | FailedCheck | MergeResponse;
