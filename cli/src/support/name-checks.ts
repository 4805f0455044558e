import { nameFault } from './names.ts';
import { usageFailure } from '../output/failure.ts';

/** Refuses a name that the cluster would refuse. */
export function checkedBucket(bucket: string): string {
  const fault = nameFault('bucket', bucket);
  if (fault !== undefined) throw usageFailure(`${fault}. Give another.`);
  return bucket;
}

/** Refuses names that the cluster would refuse. Returns `bucket/key`, for messages. */
export function checkedName(bucket: string, key: string): string {
  const fault = nameFault('bucket', bucket) ?? nameFault('key', key);
  if (fault !== undefined) throw usageFailure(`${fault}. Give another.`);
  return `${bucket}/${key}`;
}
