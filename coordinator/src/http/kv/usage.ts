import type { Usage } from '@circlet/shared/api/buckets.ts';
import type { UsageReader } from '../../service/buckets/usage.ts';
import { usageBucket } from '../parse/quorum-params.ts';
import { type Reply, uncachedReply } from '../reply.ts';
import type { HttpRequest } from '../request.ts';

/** Handles `/v1/usage`. A caller that may list a bucket could count its keys anyway. */
export async function usageReply(reader: UsageReader, { principal, query }: HttpRequest): Promise<Reply> {
  const only = usageBucket(query);
  const { buckets, complete } = await reader.read(only);
  const visible = buckets.filter(
    ({ bucket }) => (only === undefined || bucket === only) && principal.may('list', bucket),
  );
  return uncachedReply(200, { buckets: visible, complete } satisfies Usage);
}
