import type { BucketDocument, BucketProperties } from '@circlet/api/buckets.ts';
import type { ClusterSummary, KeyLocation, NodeList } from '@circlet/api/cluster.ts';
import type { Explanation } from '@circlet/api/explanation.ts';
import type { Conflict } from '@circlet/api/objects.ts';
import type { ProblemBody } from '@circlet/api/problems.ts';
import * as limits from '@circlet/shared/protocol/limits.ts';
import { expect, expectTypeOf, it } from 'vitest';
import { BATCH_OPERATIONS_MAX } from './batch.ts';
import type * as client from './index.ts';
import { checkName } from './names.ts';

// `tsc` checks these. The public types are written out so that the package's declarations do not need zod.
it("the client's result types accept what the server's schemas describe, and have the same fields", () => {
  expectTypeOf<BucketDocument>().toExtend<client.BucketInfo>();
  expectTypeOf<ClusterSummary>().toExtend<client.ClusterInfo>();
  expectTypeOf<NodeList['nodes'][number]>().toExtend<client.NodeInfo>();
  expectTypeOf<KeyLocation>().toExtend<client.KeyLocation>();
  expectTypeOf<Explanation>().toExtend<client.Explanation>();
  expectTypeOf<Conflict>().toExtend<client.ReadResult['conflict']>();
  expectTypeOf<ProblemBody>().toExtend<client.Problem>();
  expectTypeOf<client.BucketProperties>().toExtend<BucketProperties>();
  expectTypeOf<keyof client.BucketProperties>().toEqualTypeOf<keyof BucketProperties>();
  expectTypeOf<keyof client.ClusterInfo>().toEqualTypeOf<keyof ClusterSummary>();
  expectTypeOf<keyof client.NodeInfo>().toEqualTypeOf<keyof NodeList['nodes'][number]>();
});

it("the client's limits are the server's", () => {
  expect(BATCH_OPERATIONS_MAX).toBe(limits.BATCH_OPERATIONS_MAX);
  for (const [kind, max] of [
    ['key', limits.KEY_BYTES_MAX],
    ['bucket', limits.BUCKET_BYTES_MAX],
  ] as const) {
    expect(() => checkName(kind, 'a'.repeat(max))).not.toThrow();
    expect(() => checkName(kind, 'a'.repeat(max + 1))).toThrow(`the limit is ${max}`);
  }
});
