import {
  type BucketProperties as Properties,
  type BucketDocument,
  type BucketList,
  propertiesSchema,
  propertyChangesSchema,
} from '@circlet/shared/api/buckets.ts';
import { LAST_WRITE_WINS, SIBLINGS } from '@circlet/shared/api/codes.ts';
import { TTL_SECONDS_MAX } from '@circlet/shared/protocol/limits.ts';
import type * as z from 'zod';
import { RIGHTS } from '../../auth/principal.ts';
import type { Buckets } from '../../service/buckets/buckets.ts';
import type { ReconcilerPort } from '../../service/buckets/reconcile.ts';
import { type BucketEntry, propertiesOf, withoutNulls } from '../../service/buckets/registry.ts';
import type { HttpRequest } from '../request.ts';
import { isoTimeOf } from '../parse/http-date.ts';
import { jsonBody } from '../parse/json-body.ts';
import { bucketInPath } from '../parse/key-path.ts';
import type { HttpLimits } from '../../service/limits.ts';
import { invalidParameter } from '../../service/problems.ts';
import { uncachedReply, type Reply } from '../reply.ts';

export interface BucketPropertiesOptions {
  readonly buckets: Buckets;
  readonly reconcilers: ReconcilerPort;
  readonly limits: HttpLimits;
  /** Returns the current N. */
  readonly replicas: () => number;
}

const BUCKETS_PREFIX = '/v1/buckets/';
/** Ten times the size of a body with every property. */
const BODY_BYTES_MAX = 4 * 1024;

/**
 * Handles `/v1/buckets`. Each request reads the properties from the cluster, not from this coordinator's
 * cache.
 */
export class BucketPropertiesHandler {
  private readonly options: BucketPropertiesOptions;

  constructor(options: BucketPropertiesOptions) {
    this.options = options;
  }

  async list({ principal }: HttpRequest): Promise<Reply> {
    const isVisible = ({ bucket }: BucketEntry) => RIGHTS.some((right) => principal.may(right, bucket));
    const entries = (await this.options.buckets.readAll()).filter(isVisible);
    return uncachedReply(200, { buckets: entries.map(documentOf) } satisfies BucketList);
  }

  async get(request: HttpRequest): Promise<Reply> {
    const bucket = bucketInPath(request.path, BUCKETS_PREFIX);
    if (!RIGHTS.some((right) => request.principal.may(right, bucket)))
      request.principal.authorize('read', bucket);
    const entry = await this.options.buckets.readOne(bucket);
    return uncachedReply(200, documentOf(entry ?? { bucket, version: 0, changedAtMs: 0, properties: {} }));
  }

  async put(request: HttpRequest): Promise<Reply> {
    const bucket = bucketToChange(request);
    const properties = this.validate(await jsonBody(request, BODY_BYTES_MAX));
    request.change = properties;
    return uncachedReply(
      200,
      documentOf(await this.options.buckets.change(bucket, { kind: 'replace', properties }, request)),
    );
  }

  /** Validates only the changes, and keeps stored properties that this release does not know. */
  async patch(request: HttpRequest): Promise<Reply> {
    const bucket = bucketToChange(request);
    const parsed = propertyChangesSchema.safeParse(
      await jsonBody(request, BODY_BYTES_MAX, undefined, 'application/merge-patch+json'),
    );
    if (!parsed.success) throw refusalOf(parsed.error.issues[0]);
    this.validate(withoutNulls(parsed.data));
    request.change = parsed.data;
    const entry = await this.options.buckets.change(
      bucket,
      { kind: 'patch', properties: parsed.data },
      request,
    );
    return uncachedReply(200, documentOf(entry));
  }

  private validate(body: unknown): Properties {
    const parsed = propertiesSchema.safeParse(body);
    if (!parsed.success) throw refusalOf(parsed.error.issues[0]);
    const { r, w, pr, pw, reconcile = SIBLINGS, valueBytes = 1 } = parsed.data;
    const replicas = this.options.replicas();
    for (const [name, count] of Object.entries({ r, w, pr, pw }))
      if (typeof count === 'number' && count > replicas)
        throw invalidParameter(name, `${name} must be at most ${replicas}, the number of replicas of a key.`);
    const known = [SIBLINGS, LAST_WRITE_WINS, ...this.options.reconcilers.names];
    if (!known.includes(reconcile))
      throw invalidParameter('reconcile', `reconcile must be one of ${known.join(', ')}.`);
    const { valueBytes: valueBytesMax } = this.options.limits;
    if (valueBytes > valueBytesMax)
      throw invalidParameter('valueBytes', `valueBytes must be at most ${valueBytesMax}.`);
    return parsed.data;
  }
}

function bucketToChange(request: HttpRequest): string {
  const bucket = bucketInPath(request.path, BUCKETS_PREFIX);
  request.principal.authorize('admin', bucket);
  return bucket;
}

function documentOf(entry: BucketEntry): BucketDocument {
  const { bucket, version, changedAtMs } = entry;
  return { bucket, version, changedAt: isoTimeOf(changedAtMs), properties: propertiesOf(entry) };
}

/** Builds the error for an invalid body. It names only known properties, and never repeats client input. */
function refusalOf(issue: z.core.$ZodIssue | undefined) {
  const name = issue?.path[0];
  const description =
    typeof name === 'string' && name in propertiesSchema.shape
      ? propertiesSchema.shape[name as keyof Properties].description
      : undefined;
  if (typeof name === 'string' && description !== undefined) {
    const range = name === 'ttlSeconds' ? ` Give a whole number from 1 to ${TTL_SECONDS_MAX}.` : '';
    const removal = `To remove it, PATCH it with null, or give ${name}= to "circlet buckets set".`;
    return invalidParameter(name, `${name} is not valid. ${description}${range} ${removal}`);
  }
  const known = Object.keys(propertiesSchema.shape).join(', ');
  return invalidParameter('body', `The body must be a JSON object with no fields other than ${known}.`);
}
