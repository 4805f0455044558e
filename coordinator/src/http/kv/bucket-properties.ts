import {
  type BucketProperties as Properties,
  type BucketDocument,
  type BucketList,
  propertiesSchema,
} from '@circlet/api/buckets.ts';
import { LAST_WRITE_WINS, SIBLINGS } from '@circlet/api/codes.ts';
import type * as z from 'zod';
import { RIGHTS } from '../../auth/principal.ts';
import type { Buckets } from '../../service/buckets/buckets.ts';
import type { Reconcilers } from '../../service/buckets/reconcile.ts';
import { type BucketEntry, propertiesOf } from '../../service/buckets/registry.ts';
import type { Call } from '../request.ts';
import { timeOf } from '../parse/http-date.ts';
import { jsonBody } from '../parse/json-body.ts';
import { bucketInPath } from '../parse/key-path.ts';
import type { HttpLimits } from '../../service/limits.ts';
import { invalidParameter } from '../../service/problems.ts';
import { freshReply, type Reply } from '../reply.ts';

/** `/v1/buckets` and below: read from the cluster each time, not from what this coordinator goes by. */
export interface BucketPropertiesOptions {
  readonly buckets: Buckets;
  readonly reconcilers: Reconcilers;
  readonly limits: HttpLimits;
  /** N, as it is now. */
  readonly replicas: () => number;
}

const BUCKETS_PREFIX = '/v1/buckets/';
/** Ten times what all properties take. */
const BODY_BYTES_MAX = 4 * 1024;

export class BucketProperties {
  private readonly options: BucketPropertiesOptions;

  constructor(options: BucketPropertiesOptions) {
    this.options = options;
  }

  async all({ principal }: Call): Promise<Reply> {
    const isSeen = ({ bucket }: BucketEntry) => RIGHTS.some((right) => principal.may(right, bucket));
    const entries = (await this.options.buckets.readAll()).filter(isSeen);
    return freshReply(200, { buckets: entries.map(documentOf) } satisfies BucketList);
  }

  async get(call: Call): Promise<Reply> {
    const bucket = bucketInPath(call.path, BUCKETS_PREFIX);
    if (!RIGHTS.some((right) => call.principal.may(right, bucket))) call.principal.demand('read', bucket);
    const entry = await this.options.buckets.readOne(bucket);
    return freshReply(200, documentOf(entry ?? { bucket, version: 0, changedAtMs: 0, properties: {} }));
  }

  async put(call: Call): Promise<Reply> {
    const bucket = bucketInPath(call.path, BUCKETS_PREFIX);
    call.principal.demand('admin', bucket);
    if (call.header('if-match') !== undefined || call.header('if-none-match') !== undefined)
      throw invalidParameter(
        'condition',
        'Properties are changed without conditions: leave out If-Match and If-None-Match.',
      );
    const properties = this.checked(await jsonBody(call, BODY_BYTES_MAX));
    return freshReply(200, documentOf(await this.options.buckets.set(bucket, properties)));
  }

  private checked(body: unknown): Properties {
    const parsed = propertiesSchema.safeParse(body);
    if (!parsed.success) throw refusalOf(parsed.error.issues[0]);
    const { r, w, pr, pw, reconcile = SIBLINGS, valueBytes = 1 } = parsed.data;
    const replicas = this.options.replicas();
    for (const [name, count] of Object.entries({ r, w, pr, pw }))
      if (typeof count === 'number' && count > replicas)
        throw invalidParameter(
          name,
          `${name} can be ${replicas} at most: there are so many copies of a key.`,
        );
    const known = [SIBLINGS, LAST_WRITE_WINS, ...this.options.reconcilers.names];
    if (!known.includes(reconcile))
      throw invalidParameter('reconcile', `reconcile has to be one of ${known.join(', ')}.`);
    const { valueBytes: valueBytesMax } = this.options.limits;
    if (valueBytes > valueBytesMax)
      throw invalidParameter('valueBytes', `valueBytes can be ${valueBytesMax} at most.`);
    return parsed.data;
  }
}

function documentOf(entry: BucketEntry): BucketDocument {
  const { bucket, version, changedAtMs } = entry;
  return { bucket, version, changedAt: timeOf(changedAtMs), properties: propertiesOf(entry) };
}

/** Names the property when it is one of ours, and never repeats what was sent. */
function refusalOf(issue: z.core.$ZodIssue | undefined) {
  const name = issue?.path[0];
  const description =
    typeof name === 'string' && name in propertiesSchema.shape
      ? propertiesSchema.shape[name as keyof Properties].description
      : undefined;
  if (typeof name === 'string' && description !== undefined)
    return invalidParameter(name, `${name} is not valid. ${description}`);
  const known = Object.keys(propertiesSchema.shape).join(', ');
  return invalidParameter('body', `Properties are a JSON object of ${known}, and nothing else.`);
}
