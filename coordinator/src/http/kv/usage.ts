import type { Usage } from '@circlet/api/buckets.ts';
import type { UsageReader } from '../../service/buckets/usage.ts';
import { type Reply, uncachedReply } from '../reply.ts';
import type { HttpRequest } from '../request.ts';

/** Handles `/v1/usage`. A caller that may list a bucket could count its keys anyway. */
export async function usageReply(reader: UsageReader, { principal }: HttpRequest): Promise<Reply> {
  const { buckets, complete } = await reader.read();
  const visible = buckets.filter(({ bucket }) => principal.may('list', bucket));
  return uncachedReply(200, { buckets: visible, complete } satisfies Usage);
}
