import type { querySchemas } from '@circlet/shared/api/query.ts';
import type * as z from 'zod';

/** A bucket's default quorum parameters, in the form of parsed query parameters. */
export type QuorumDefaults = Omit<z.infer<ReturnType<typeof querySchemas>['batch']>, 'timeout'>;

export const NO_QUORUM_DEFAULTS: QuorumDefaults = {};
