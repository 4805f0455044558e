import { createHash, randomBytes, randomUUID } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import {
  afterForwarding,
  cutResponse,
  type Fault,
  FaultProxy,
  loseResponse,
  respond,
  type SeenRequest,
  silence,
} from '@circlet/cluster/testing/fault-proxy.ts';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { describeRepository } from '../../../testing/repository-contract.ts';
import { type S3Server, startS3Server, virtualClock, WEED } from '../../../testing/s3-server.ts';
import { openS3 } from './s3.ts';

const partBytes = 5 * 2 ** 20;
const CONTENT = randomBytes(2 * partBytes + 1000);
/** The proxy reads all of a response before it sends any, which can take over half a second on a busy machine. */
const SHORT_IDLE_MS = 4_000;

const refusal = (status: number, code: string) => respond(status, `<Error><Code>${code}</Code></Error>`);
const isPart2 = ({ query }: SeenRequest) => query.get('partNumber') === '2';
const isCompletion = ({ method, query }: SeenRequest) => method === 'POST' && query.has('uploadId');

/** Sends the first 100,000 bytes of the response, and leaves the connection open. */
const stall: Fault = async (forward) => {
  const { status, headers, body } = await forward();
  return { status, headers: { ...headers, 'content-length': body.length }, body: body.subarray(0, 100_000) };
};

describe.skipIf(WEED === undefined)('with SeaweedFS', () => {
  let server: S3Server;
  beforeAll(async () => {
    server = await startS3Server();
    return server.stop;
  });

  describeRepository('an S3 bucket', () =>
    openS3(`${server.url}/${randomUUID()}/`, server.env, { partBytes }),
  );

  async function behindProxy(idleMs = 30_000) {
    const proxy = await FaultProxy.start(server.env.AWS_ENDPOINT_URL);
    onTestFinished(() => proxy[Symbol.asyncDispose]());
    const prefix = randomUUID();
    const url = `${server.url}/${prefix}`;
    const env = { ...server.env, AWS_ENDPOINT_URL_S3: proxy.url };
    const direct = openS3(url, server.env, { partBytes });
    return {
      proxy,
      direct,
      repository: openS3(url, env, { partBytes, idleMs, clock: virtualClock(200_000) }),
      failOnce: (matches: (request: SeenRequest) => boolean, fault: Fault) => {
        const faults = [fault];
        proxy.fault = (request) => (matches(request) ? faults.shift() : undefined);
      },
      isStored: async () => (await buffer(direct.read('file'))).equals(CONTENT),
      uploads: async () => (await server.uploads(prefix)).map((key) => key.slice(prefix.length + 1)),
    };
  }

  test.each([
    ['the bucket does not exist (NoSuchBucket)', 's3://missing', {}],
    ['the secret key is wrong (SignatureDoesNotMatch)', 's3://backups', { AWS_SECRET_ACCESS_KEY: 'x' }],
    [
      'the store does not know the access key (InvalidAccessKeyId)',
      's3://backups',
      { AWS_ACCESS_KEY_ID: 'x' },
    ],
  ])('a read and a listing report that %s', async (reason, url, env) => {
    const repository = openS3(url, { ...server.env, ...env });
    await expect(repository.list('')).rejects.toThrow(`cannot list ${url}: ${reason}`);
    await expect(buffer(repository.read('a'))).rejects.toThrow(`cannot read ${url}/a: ${reason}`);
  });

  test.each([
    ['is refused for the moment', refusal(503, 'SlowDown')],
    ['loses its response', loseResponse],
    ['gets no answer', silence],
  ])('a part that %s is sent again', async (_, fault) => {
    const { proxy, repository, failOnce, isStored } = await behindProxy(fault === silence ? 2000 : 30_000);
    failOnce(isPart2, fault);
    await repository.write('file', [CONTENT]);
    expect(proxy.seen.filter(isPart2).length).toBeGreaterThan(1);
    expect(await isStored()).toBe(true);
  });

  test('a part that is damaged on its way is sent again', async () => {
    const { proxy, repository, isStored } = await behindProxy();
    proxy.fault = (request) => {
      if (request === proxy.seen.find(isPart2)) request.body.fill(0, 0, 100);
      return undefined;
    };
    await repository.write('file', [CONTENT]);
    expect(await isStored()).toBe(true);
  });

  test('a write fails and leaves nothing if the store acknowledges a part and loses it', async () => {
    const { proxy, repository, direct, uploads } = await behindProxy();
    proxy.fault = (request) =>
      isPart2(request)
        ? respond(200, '', { etag: `"${createHash('md5').update(request.body).digest('hex')}"` })
        : undefined;
    await expect(repository.write('file', [CONTENT])).rejects.toThrow('the store lost a part of the upload');
    expect(await direct.list('')).toEqual([]);
    expect(await uploads()).toEqual([]);
    expect(proxy.seen.filter(isCompletion)).toEqual([]);
  });

  test('a part that is denied is not repeated, and the upload is aborted', async () => {
    const { repository, failOnce, uploads } = await behindProxy();
    failOnce(isPart2, refusal(403, 'AccessDenied'));
    await expect(repository.write('file', [CONTENT])).rejects.toThrow('the store denied access');
    expect(await uploads()).toEqual([]);
  });

  test('a signal ends a write that waits for the store, and the upload is aborted', async () => {
    const { repository, failOnce, uploads } = await behindProxy(3_600_000);
    const controller = new AbortController();
    const reason = new Error('the node is stopping');
    failOnce(isPart2, (forward) => {
      controller.abort(reason);
      return silence(forward);
    });
    await expect(repository.write('file', [CONTENT], controller.signal)).rejects.toBe(reason);
    expect(await uploads()).toEqual([]);
  });

  test('a write succeeds if the store has forgotten the upload because it completed it', async () => {
    const { repository, failOnce, isStored } = await behindProxy();
    failOnce(isCompletion, afterForwarding(refusal(404, 'NoSuchUpload')));
    await repository.write('file', [CONTENT]);
    expect(await isStored()).toBe(true);
  });

  test('a write fails if the store has forgotten the upload and holds an older file', async () => {
    const { repository, failOnce } = await behindProxy();
    await repository.write('file', [CONTENT]);
    failOnce(isCompletion, refusal(404, 'NoSuchUpload'));
    await expect(repository.write('file', [CONTENT])).rejects.toThrow('the store no longer has the upload');
  });

  test('removing a folder aborts the unfinished uploads in it, and no others', async () => {
    const { proxy, repository, direct, uploads } = await behindProxy();
    proxy.fault = (request) =>
      isPart2(request) || request.method === 'DELETE' ? refusal(403, 'AccessDenied') : undefined;
    for (const path of ['a/file', 'a-1/file'])
      await expect(repository.write(path, [CONTENT])).rejects.toThrow('denied');
    expect(await uploads()).toEqual(['a-1/file', 'a/file']);
    await direct.remove('a');
    expect(await uploads()).toEqual(['a-1/file']);
  });

  test('a download that is cut or stalls resumes for as long as it makes progress', async () => {
    const { proxy, repository, direct } = await behindProxy(SHORT_IDLE_MS);
    await direct.write('file', [CONTENT]);
    proxy.next(stall, stall, stall, cutResponse);
    expect((await buffer(repository.read('file'))).equals(CONTENT)).toBe(true);
    expect(proxy.seen[1]?.headers.range).toBe('bytes=100000-');
  });

  test('a consumer that pauses for longer than the timeout reads the whole file', async () => {
    const { repository, direct } = await behindProxy(SHORT_IDLE_MS);
    await direct.write('file', [CONTENT]);
    const chunks = [];
    for await (const chunk of repository.read('file'))
      if (chunks.push(chunk) <= 3) await new Promise((wake) => setTimeout(wake, SHORT_IDLE_MS + 200));
    expect(Buffer.concat(chunks).equals(CONTENT)).toBe(true);
  });

  test.each(['replaced', 'deleted'])('a download does not resume in a file that was %s', async (change) => {
    const { proxy, repository, direct } = await behindProxy();
    await direct.write('file', [Buffer.from('older')]);
    proxy.next(async (forward) => {
      const reply = await cutResponse(forward);
      await (change === 'deleted' ? direct.remove('file') : direct.write('file', [Buffer.from('newer')]));
      return reply;
    });
    await expect(buffer(repository.read('file'))).rejects.toThrow('replaced or deleted during the download');
  });

  test('a folder with more files than a page holds is listed and removed whole', async () => {
    const { direct } = await behindProxy();
    const names = Array.from({ length: 1008 }, (_, i) => String(10_000 + i));
    for (let at = 0; at < names.length; at += 16)
      await Promise.all(names.slice(at, at + 16).map((name) => direct.write(`a/${name}`, [])));
    expect(await direct.list('a')).toEqual(names);
    await direct.remove('a');
    expect(await direct.list('a')).toEqual([]);
  });
});
