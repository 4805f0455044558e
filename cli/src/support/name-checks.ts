import { brokenRule, NAME_BYTES_MAX } from '@circlet/client/names.ts';
import { usageFailure } from '../output/failure.ts';

/** Returns why the name is not a valid bucket or key, or undefined. */
export function nameFault(kind: 'bucket' | 'key', name: string): string | undefined {
  const rule = brokenRule(kind, name);
  if (rule === undefined) return undefined;
  const fault = {
    empty: 'is empty',
    dots: `is "${name}", which a path cannot carry`,
    unicode: 'is not valid Unicode',
    nul: 'contains a NUL',
    length: `is ${Buffer.byteLength(name)} bytes long, and the limit is ${NAME_BYTES_MAX[kind]}`,
  }[rule];
  return `the ${kind} ${fault}`;
}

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
