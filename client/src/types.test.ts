import type { BucketDocument, BucketProperties, Usage } from '@circlet/shared/api/buckets.ts';
import type { ClusterSummary, KeyLocation, NodeList } from '@circlet/shared/api/cluster.ts';
import type { Explanation } from '@circlet/shared/api/explanation.ts';
import type { Conflict } from '@circlet/shared/api/objects.ts';
import type { ProblemBody } from '@circlet/shared/api/problems.ts';
import * as serverLimits from '@circlet/shared/protocol/limits.ts';
import { expect, expectTypeOf, it } from 'vitest';
import type * as client from './index.ts';
import * as limits from './limits.ts';

// `tsc` checks these. The public types are written out so that the package's declarations do not need zod.
it("the client's result types accept what the server's schemas describe, and have the same fields", () => {
  expectTypeOf<BucketDocument>().toExtend<client.BucketInfo>();
  expectTypeOf<Usage>().toExtend<client.Usage>();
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
  expect({ ...serverLimits }).toMatchObject({ ...limits });
});
