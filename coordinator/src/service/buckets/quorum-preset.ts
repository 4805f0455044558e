import type { querySchemas } from '@circlet/api/query.ts';
import type * as z from 'zod';

/** What a bucket says instead of the defaults, as a request would say it. */
export type Preset = Omit<z.infer<ReturnType<typeof querySchemas>['batch']>, 'timeout'>;

export const NO_PRESET: Preset = {};
