import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { inspect } from 'node:util';
import { deadUrl, type Fault, FaultProxy, respond, silence } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, onTestFinished, test, vi } from 'vitest';
import { virtualClock } from '../../../testing/s3-server.ts';
import { openS3 } from './s3.ts';

const KEYS = { AWS_ACCESS_KEY_ID: 'key', AWS_SECRET_ACCESS_KEY: 'secret' };
const QUICK = { clock: virtualClock(400_000) };
const EMPTY = respond(200, '<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>');
const HOUR_MS = 3_600_000;

/** A server that gives every request the same answer. */
async function answering(answer: Fault) {
  const server = await FaultProxy.start(await deadUrl());
  onTestFinished(() => server[Symbol.asyncDispose]());
  server.fault = () => answer;
  return server;
}

function tokenFile(token: string) {
  const directory = mkdtempSync(join(tmpdir(), 'circlet-token-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'token'), token);
  return join(directory, 'token');
}

const assumedRole = (key: string) =>
  respond(
    200,
    `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
      <AccessKeyId>${key}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>
      <Expiration>${new Date(Date.now() + HOUR_MS).toISOString()}</Expiration>
    </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
  );

const signers = (store: FaultProxy) =>
  store.seen.map(({ headers }) => /Credential=([^/]+)/.exec(headers.authorization ?? '')?.[1]);

test.each([
  's3://',
  's3:/bucket',
  's3://key:secret@bucket',
  's3://host:9000/a',
  's3://bucket/a/../b',
  's3://bucket?a',
])('the S3 URL %s is refused without being quoted', async (url) => {
  const env = { ...KEYS, AWS_ENDPOINT_URL: await deadUrl() };
  expect(() => openS3(url, env)).toThrow(/^an S3 URL must be s3:\/\/BUCKET or .* a query$/);
});

test.each([
  [{}, 'S3 needs credentials'],
  [{ AWS_ACCESS_KEY_ID: 'key' }, 'AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not'],
  [{ AWS_ROLE_ARN: 'role' }, 'AWS_ROLE_ARN is set, but AWS_WEB_IDENTITY_TOKEN_FILE is not'],
  [{ ...KEYS, AWS_ENDPOINT_URL_S3: '127.0.0.1:9000' }, 'AWS_ENDPOINT_URL_S3 must be an http:// or https://'],
  [{ ...KEYS, AWS_REGION: 'eu west' }, 'AWS_REGION must be the name of a region'],
])('S3 does not open with the variables %j', async (variables, message) => {
  const env = { AWS_ENDPOINT_URL: await deadUrl(), ...variables };
  expect(() => openS3('s3://bucket', env)).toThrow(message);
});

test.each(['', '..', 'a/', '/a'])('removing the path "%s" from S3 is refused', async (path) => {
  const repository = openS3('s3://bucket/prefix', { ...KEYS, AWS_ENDPOINT_URL: await deadUrl() }, QUICK);
  await expect(repository.remove(path)).rejects.toThrow('a part of the path is empty');
});

test.each([
  ['no answer from HOST (TimeoutError); check the endpoint, and any firewall or network policy', silence],
  ['HOST is unavailable (HTTP 502)', respond(502, 'Bad gateway')],
  ['the endpoint does not answer as an S3 store does', respond(200, '<html><p>Welcome</p></html>')],
])('every S3 operation can report that %s', async (text, answer) => {
  const env = { ...KEYS, AWS_ENDPOINT_URL: (await answering(answer)).url };
  const reason = text.replace('HOST', new URL(env.AWS_ENDPOINT_URL).host);
  const repository = openS3('s3://bucket', env, { ...QUICK, idleMs: answer === silence ? 50 : 30_000 });
  await expect(repository.list('a')).rejects.toThrow(`cannot list s3://bucket/a: ${reason}`);
  await expect(repository.write('a', [])).rejects.toThrow(`cannot write s3://bucket/a: ${reason}`);
  await expect(buffer(repository.read('a'))).rejects.toThrow(`cannot read s3://bucket/a: ${reason}`);
  await expect(repository.remove('a')).rejects.toThrow(`cannot remove s3://bucket/a: ${reason}`);
});

test('a listing fails if the S3 store stalls in the middle of its response', async () => {
  const store = await answering(respond(200, '<ListBucketResult>', { 'content-length': 1000 }));
  const repository = openS3(
    's3://bucket',
    { ...KEYS, AWS_ENDPOINT_URL: store.url },
    { ...QUICK, idleMs: 50 },
  );
  await expect(repository.list('')).rejects.toThrow('(TimeoutError)');
});

test('a write to S3 counts the parts on every page of their listing', async () => {
  const store = await answering(EMPTY);
  const page = (part: number, rest = '') =>
    `<Part><PartNumber>${part}</PartNumber><Size>1</Size></Part>${rest}`;
  const more = '<IsTruncated>true</IsTruncated><NextPartNumberMarker>1</NextPartNumberMarker>';
  store.fault = ({ method, query }) => {
    const parts = query.get('part-number-marker') === '1' ? page(2) : page(1, more);
    const body = method === 'GET' ? parts : '<UploadId>id</UploadId><ETag>tag</ETag>';
    return respond(200, `<Result>${body}</Result>`, { etag: 'tag' });
  };
  const repository = openS3('s3://bucket', { ...KEYS, AWS_ENDPOINT_URL: store.url }, { partBytes: 1 });
  await repository.write('a', [Buffer.from('ab')]);
  expect(store.seen.map(({ method }) => method)).toEqual(['POST', 'PUT', 'PUT', 'GET', 'GET', 'POST']);
});

test('a removal from S3 aborts the uploads on every page of their listing', async () => {
  const store = await answering(EMPTY);
  const page = (id: number, rest = '') =>
    respond(200, `<Result><Upload><Key>a/b</Key><UploadId>${id}</UploadId></Upload>${rest}</Result>`);
  const more = '<IsTruncated>true</IsTruncated><NextUploadIdMarker>1</NextUploadIdMarker>';
  store.fault = ({ query }) => {
    if (!query.has('uploads')) return EMPTY;
    return query.get('upload-id-marker') === '1' ? page(2) : page(1, more);
  };
  await openS3('s3://bucket', { ...KEYS, AWS_ENDPOINT_URL: store.url }).remove('a');
  expect(store.sent('DELETE').flatMap(({ query }) => query.getAll('uploadId'))).toEqual(['1', '2']);
});

test('the error for an unreachable S3 store is short and ASCII, whatever the path', async () => {
  const repository = openS3('s3://bucket', { ...KEYS, AWS_ENDPOINT_URL: await deadUrl() }, QUICK);
  await expect(repository.list('é'.repeat(300))).rejects.toThrow(
    /^(?=[ -~]{1,200}$).*: no answer from 127.0.0.1:\d+ \(ECONNREFUSED\); check .* policy$/,
  );
});

test('an error holds nothing of a token that the S3 store quotes', async () => {
  const body = '<Error><Code>ExpiredToken</Code><Message>t0ken</Message><Token-0>t0ken</Token-0></Error>';
  const store = await answering(respond(400, body));
  const repository = openS3('s3://bucket', {
    ...KEYS,
    AWS_SESSION_TOKEN: 't0ken',
    AWS_ENDPOINT_URL: store.url,
  });
  const shown = await repository.list('').catch(inspect);
  expect(store.seen[0]?.headers['x-amz-security-token']).toBe('t0ken');
  expect(shown).toContain('the credentials have expired');
  expect(shown).not.toContain('t0ken');
});

test('a web identity is exchanged once, and again with the new token when the credentials expire', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  const store = await answering(EMPTY);
  const sts: FaultProxy = await answering((forward) => assumedRole(`key-${sts.seen.length}`)(forward));
  const file = tokenFile('first');
  const repository = openS3('s3://bucket', {
    AWS_ENDPOINT_URL: store.url,
    AWS_ENDPOINT_URL_STS: sts.url,
    AWS_ROLE_ARN: 'role',
    AWS_WEB_IDENTITY_TOKEN_FILE: file,
  });
  await repository.list('');
  await repository.list('');
  writeFileSync(file, 'second');
  vi.setSystemTime(Date.now() + HOUR_MS);
  await repository.list('');
  expect(signers(store)).toEqual(['key-1', 'key-1', 'key-2']);
  expect(sts.seen.map(({ body }) => Object.fromEntries(new URLSearchParams(body.toString())))).toMatchObject([
    { RoleArn: 'role', WebIdentityToken: 'first' },
    { RoleArn: 'role', WebIdentityToken: 'second' },
  ]);
});

test('a web identity that STS refuses, or whose file is missing, is named as the cause', async () => {
  const sts = await answering(
    respond(403, '<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>'),
  );
  const list = (file: string) =>
    openS3('s3://bucket', {
      AWS_ENDPOINT_URL: sts.url,
      AWS_ROLE_ARN: 'role',
      AWS_WEB_IDENTITY_TOKEN_FILE: file,
    }).list('');
  const file = tokenFile('token');
  await expect(list(file)).rejects.toThrow('AWS_WEB_IDENTITY_TOKEN_FILE gave no credentials (AccessDenied)');
  await expect(list(`${file}-missing`)).rejects.toThrow('identity is unreadable (ENOENT)');
});

test('the agent of EKS Pod Identity supplies the credentials for S3', async () => {
  const store = await answering(EMPTY);
  const Expiration = new Date(Date.now() + HOUR_MS).toISOString();
  const agent = await answering(
    respond(200, { AccessKeyId: 'pod', SecretAccessKey: 's', Token: 't', Expiration }),
  );
  await openS3('s3://bucket', {
    AWS_ENDPOINT_URL: store.url,
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `${agent.url}/v1/credentials`,
    AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: tokenFile('token'),
  }).list('');
  expect(agent.seen[0]?.headers.authorization).toBe('token');
  expect(signers(store)).toEqual(['pod']);
});

test.each([
  ['STS', 503, 'ServiceUnavailable'],
  ['STS', 400, 'Throttling'],
  ['STS', 400, 'IDPCommunicationError'],
  ['the EKS agent', 500, 'InternalError'],
])(
  'a renewal of expired credentials is repeated after %s has responded %i %s',
  async (kind, status, code) => {
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => void vi.useRealTimers());
    const store = await answering(EMPTY);
    const source: FaultProxy = await answering((forward) => {
      const count = source.seen.length;
      const Expiration = new Date(Date.now() + HOUR_MS).toISOString();
      const failure = respond(status, `<ErrorResponse><Error><Code>${code}</Code></Error></ErrorResponse>`);
      const success =
        kind === 'STS'
          ? assumedRole(`key-${count}`)
          : respond(200, { AccessKeyId: `key-${count}`, SecretAccessKey: 's', Token: 't', Expiration });
      return (count === 2 ? failure : success)(forward);
    });
    const identity =
      kind === 'STS'
        ? {
            AWS_ENDPOINT_URL_STS: source.url,
            AWS_ROLE_ARN: 'role',
            AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile('t'),
          }
        : { AWS_CONTAINER_CREDENTIALS_FULL_URI: source.url };
    const repository = openS3(
      's3://bucket',
      { AWS_ENDPOINT_URL: store.url, ...identity },
      { clock: virtualClock() },
    );
    await repository.list('');
    vi.setSystemTime(Date.now() + 24 * HOUR_MS);
    await repository.list('');
    expect(signers(store)).toEqual(['key-1', 'key-3']);
  },
);
