import { text } from 'node:stream/consumers';
import { HeadObjectCommand } from '@aws-sdk/client-s3';
import {
  deadUrl,
  drop,
  type Fault,
  FaultProxy,
  respond,
  type SeenRequest,
  silence,
} from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, onTestFinished, test } from 'vitest';
import { virtualClock } from '../../../testing/s3-server.ts';
import { connectionOf } from './s3-client.ts';
import { explained, Retrier } from './s3-requests.ts';
import { openS3 } from './s3.ts';

const MINUTE_MS = 60_000;
const [ONE_PART, TWO_PARTS] = [[Buffer.from('a')], [Buffer.from('ab')]];
const PARTS = [1, 2].map((n) => `<Part><PartNumber>${n}</PartNumber><Size>1</Size></Part>`).join('');
/** Satisfies every kind of request. */
const BODY = `<R><IsTruncated>false</IsTruncated><UploadId>id</UploadId><ETag>tag</ETag>${PARTS}</R>`;
const OK = respond(200, BODY, { etag: 'tag' });

const refusal = (status: number, code: string, headers = {}) =>
  respond(status, `<Error><Code>${code}</Code></Error>`, headers);
const isCompletion = ({ method, query }: SeenRequest) => method === 'POST' && query.has('uploadId');

async function storeWith(fault: (request: SeenRequest) => Fault | false | undefined, clock = virtualClock()) {
  const store = await FaultProxy.start(await deadUrl());
  onTestFinished(() => store[Symbol.asyncDispose]());
  store.fault = (request) => fault(request) || OK;
  const env = { AWS_ACCESS_KEY_ID: 'key', AWS_SECRET_ACCESS_KEY: 'secret', AWS_ENDPOINT_URL: store.url };
  const open = () => openS3('s3://bucket', env, { clock, partBytes: 1 });
  return { store, clock, env, open, repository: open() };
}

test.each([
  ['503', refusal(503, 'ServiceUnavailable')],
  ['broken connections', drop],
])(
  'once an S3 store has answered the process, each request outlasts five minutes of %s',
  async (_, fault) => {
    const clock = virtualClock(MINUTE_MS);
    let backMs = 0;
    const { open } = await storeWith(() => {
      if (clock.now() < backMs) return fault;
      backMs = clock.now() + 5 * MINUTE_MS;
      return OK;
    }, clock);
    await open().list('');
    await open().write('marker', []);
    await open().write('rows', TWO_PARTS);
    expect(await text(open().read('rows'))).toBe(BODY);
    await open().remove('marker');
    expect(clock.now()).toBe(10 * 5 * MINUTE_MS);
  },
);

test('a download from S3 outlasts one outage after another while it makes progress', async () => {
  const clock = virtualClock(MINUTE_MS);
  const { repository } = await storeWith(() => {
    const at = clock.now() / (5 * MINUTE_MS);
    const headers = {
      etag: 'tag',
      'content-length': 3 - at,
      'content-range': `bytes ${at}-2/3`,
      connection: 'close',
    };
    return Number.isInteger(at) ? respond(206, String(at), headers) : drop;
  }, clock);
  expect(await text(repository.read('rows'))).toBe('012');
});

test.each([
  ['ENOTFOUND', true, 0, 330, 360],
  ['CERT_HAS_EXPIRED', true, 0, 330, 360],
  ['TimeoutError', true, 33, 366, 420],
  ['ENOTFOUND', false, 0, 10, 20],
  ['TimeoutError', false, 10, 20, 30],
  ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', false, 0, 0, 0],
])(
  'after %s from S3 (has answered: %s), attempts of %i s end in %i to %i s',
  async (code, hasAnswered, each, least, most) => {
    const clock = virtualClock();
    const sent = new Retrier(clock, () => hasAnswered).send(async () => {
      await clock.pause(each * 1000);
      throw Object.assign(new Error(code), { code });
    });
    await expect(sent).rejects.toThrow(code);
    expect(clock.now() / 1000).toBeGreaterThanOrEqual(least);
    expect(clock.now() / 1000).toBeLessThanOrEqual(most);
  },
);

test.each([
  ['its own 503', true, refusal(503, 'SlowDown')],
  ['the error page of a gateway', false, respond(502, 'Bad gateway')],
  ['a broken connection', false, drop],
])('whether an S3 store has answered after %s is %s', async (_, hasAnswered, fault) => {
  const { repository, clock, store } = await storeWith(() => fault);
  await expect(repository.list('')).rejects.toThrow(new URL(store.url).host);
  expect(clock.now() > 30_000).toBe(hasAnswered);
});

test('the error for an unknown S3 host points to DNS', () => {
  expect(explained('list', 's3://b', { code: 'ENOTFOUND', peer: 'store:443' }).message).toBe(
    'cannot list s3://b: no answer from store:443 (ENOTFOUND); check the endpoint and DNS',
  );
});

test('a refusal by S3 fails at once, and names the action as a policy does', async () => {
  const { repository, clock } = await storeWith(
    ({ method }) => method === 'GET' && refusal(403, 'AccessDenied'),
  );
  await expect(repository.list('')).rejects.toThrow('denied access to s3:ListBucket (AccessDenied)');
  await expect(text(repository.read('a'))).rejects.toThrow('s3:GetObject');
  await expect(repository.write('a', TWO_PARTS)).rejects.toThrow('s3:ListMultipartUploadParts');
  expect(clock.now()).toBe(0);
});

test('listing and reading in S3 need only ListBucket and GetObject', async () => {
  const { repository, store } = await storeWith(() => OK);
  await repository.list('');
  await text(repository.read('a'));
  expect(store.seen.map(({ method, path, query }) => [method, path, query.get('list-type')])).toEqual([
    ['GET', '/bucket/', '2'],
    ['GET', '/bucket/a', null],
  ]);
});

test.each([
  [403, 'AccessDenied'],
  [501, 'NotImplemented'],
])('a removal from S3 succeeds if the listing of uploads gets %i', async (status, code) => {
  const { repository, store } = await storeWith(({ query }) => query.has('uploads') && refusal(status, code));
  await repository.remove('a');
  expect(store.sent('DELETE')).toMatchObject([{ path: '/bucket/a' }]);
});

test.each([
  [1, 403, 'RetentionPolicyNotMet'],
  [1, 409, 'OperationAborted'],
  [2, 409, 'ObjectLockedByBucketPolicy'],
])(
  'a write of %i parts to S3 whose response was lost succeeds although its retry gets %i %s',
  async (parts, status, code) => {
    const faults = [drop];
    let mark: string | string[] | undefined;
    const { repository, clock } = await storeWith((request) => {
      mark ??= request.headers['x-amz-meta-upload'];
      if (request.method === 'HEAD') return respond(200, '', { 'x-amz-meta-upload': mark ?? '' });
      return (parts === 1 || isCompletion(request)) && (faults.shift() ?? refusal(status, code));
    });
    await repository.write('a', [Buffer.alloc(parts)]);
    expect(clock.now()).toBeLessThan(1000);
  },
);

test.each([
  ['holds an older file', respond(200, '', { 'x-amz-meta-upload': 'older' })],
  ['does not show the file', respond(403)],
])('a retried write to a locked bucket fails if S3 %s', async (_, head) => {
  const faults = [drop, refusal(403, 'RetentionPolicyNotMet'), head];
  const { repository } = await storeWith(() => faults.shift());
  await expect(repository.write('a', ONE_PART)).rejects.toThrow('a retention lock forbids s3:PutObject');
});

test('a completion is repeated if S3 answers 200 with an error and a newline', async () => {
  const faults = [respond(200, '<Error><Code>InternalError</Code></Error>\n')];
  const { repository, store } = await storeWith((request) => isCompletion(request) && faults.shift());
  await repository.write('a', TWO_PARTS);
  expect(store.seen.filter(isCompletion)).toHaveLength(2);
});

test('a completion fails at once if S3 answers 200 with a refusal', async () => {
  const { repository, clock } = await storeWith(
    (request) => isCompletion(request) && refusal(200, 'InvalidPart'),
  );
  await expect(repository.write('a', TWO_PARTS)).rejects.toThrow('lost a part');
  expect(clock.now()).toBe(0);
});

test('a completion outlasts a silence of S3 that ends another request', async () => {
  const { store, env } = await storeWith(() => OK);
  const { client } = connectionOf(env, 400);
  store.fault = async (request) => {
    if (request.method === 'HEAD') return silence;
    if (isCompletion(request))
      await expect(client.send(new HeadObjectCommand({ Bucket: 'bucket', Key: 'a' }))).rejects.toThrow(
        'timed out',
      );
    return OK;
  };
  await openS3('s3://bucket', env, { partBytes: 1, idleMs: 400, clock: virtualClock(400_000) }).write(
    'a',
    TWO_PARTS,
  );
  expect(store.seen.filter(isCompletion)).toHaveLength(1);
});

test.each([
  ['301', refusal(301, 'PermanentRedirect', { 'x-amz-bucket-region': 'eu-west-1' })],
  ['307', refusal(307, 'TemporaryRedirect', { 'x-amz-bucket-region': 'eu-west-1' })],
  ['400', respond(400, '<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>')],
])(
  'concurrent requests follow a %s to the region of the bucket, and later ones go there directly',
  async (_, redirect) => {
    const isAstray = ({ headers }: SeenRequest) => !headers.authorization?.includes('/eu-west-1/');
    const { repository, store } = await storeWith((request) => isAstray(request) && redirect);
    await Promise.all([repository.list(''), repository.write('a', ONE_PART), text(repository.read('a'))]);
    store.seen.length = 0;
    await repository.write('a', TWO_PARTS);
    expect(store.seen.filter(isAstray)).toEqual([]);
  },
);
