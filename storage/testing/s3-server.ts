import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CreateBucketCommand, ListMultipartUploadsCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { until } from '@circlet/cluster/testing/until.ts';
import { must } from '@circlet/shared/assert.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { findProgram } from '../../tools/scripts/ensure-programs.ts';
import { connectionOf } from '../src/backup/repository/s3-client.ts';
import type { RetryClock } from '../src/backup/repository/s3-requests.ts';

/** SeaweedFS. Without it, tests that need an S3 server are skipped. */
export const WEED = findProgram('weed');

export interface S3Server {
  /** The `s3://` URL of a bucket. Give each test its own prefix in it. */
  readonly url: string;
  /** The variables with which a process reaches the bucket. */
  readonly env: Readonly<Record<string, string>> & { readonly AWS_ENDPOINT_URL: string };
  /** Returns the keys of the unfinished multipart uploads under a prefix, sorted. */
  uploads(prefix: string): Promise<readonly string[]>;
  readonly stop: () => Promise<void>;
}

/** Only pauses take time on this clock, each at least `pauseMsMin`, and they end at once. */
export function virtualClock(pauseMsMin = 0): RetryClock {
  let nowMs = 0;
  return { now: () => nowMs, pause: async (ms) => void (nowMs += Math.max(ms, pauseMsMin)) };
}

const Bucket = 'backups';
const KEYS = { accessKey: 'test-access-key', secretKey: 'test-secret-key' };
const PORTS = ['s3', 'master', 'volume', 'filer'].flatMap((part) => [`${part}.port`, `${part}.port.grpc`]);

/** Starts SeaweedFS on the loopback interface. It checks signatures. */
export async function startS3Server(): Promise<S3Server> {
  const ports = await freePorts(PORTS.length);
  const directory = mkdtempSync(join(tmpdir(), 'circlet-s3-'));
  const identities = [{ name: 'test', credentials: [KEYS], actions: ['Admin', 'Read', 'Write', 'List'] }];
  writeFileSync(join(directory, 's3.json'), JSON.stringify({ identities }));
  const flags = [
    ...PORTS.map((name, i) => `-${name}=${ports[i]}`),
    '-ip=127.0.0.1',
    '-ip.bind=127.0.0.1',
    '-dir=.',
    '-master.telemetry=false',
    '-master.peers=none',
    '-master.volumeSizeLimitMB=1024',
    '-volume.max=100',
    '-volume.minFreeSpace=0',
    `-filer.localSocket=${join(directory, 'filer.sock')}`,
    '-s3',
    '-s3.config=s3.json',
    '-s3.port.iceberg=0',
    `-s3.localSocket=${join(directory, 's3.sock')}`,
  ];
  const weed = spawn(must(WEED, 'weed'), ['-logtostderr', 'server', ...flags], {
    cwd: directory,
    env: {},
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let log = '';
  weed.stderr.on('data', (chunk: Buffer) => (log = (log + chunk.toString()).slice(-4000)));
  const ended = once(weed, 'close');
  const cancel = atExit(() => weed.kill('SIGKILL'));
  const env = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${ports[0]}`,
    AWS_REGION: 'us-east-1',
    AWS_ACCESS_KEY_ID: KEYS.accessKey,
    AWS_SECRET_ACCESS_KEY: KEYS.secretKey,
  };
  const { client } = connectionOf(env, 30_000);
  const stop = async (): Promise<void> => {
    cancel();
    client.destroy();
    weed.kill('SIGKILL');
    await ended;
    rmSync(directory, { recursive: true });
  };
  try {
    const succeeds = (call: () => Promise<unknown>) => async () =>
      weed.exitCode !== null || (await call()) !== undefined;
    await until(
      'SeaweedFS makes a bucket',
      succeeds(() => client.send(new CreateBucketCommand({ Bucket }))),
      60_000,
    );
    const probe = { Bucket, Key: 'ready', Body: 'ready' };
    await until(
      'SeaweedFS stores data',
      succeeds(() => client.send(new PutObjectCommand(probe))),
    );
    if (weed.exitCode !== null) throw new Error(`exit code ${weed.exitCode}`);
  } catch (cause) {
    await stop();
    throw new Error(`SeaweedFS did not start: ${log}`, { cause });
  }
  const uploads = async (Prefix: string): Promise<readonly string[]> => {
    const { Uploads = [] } = await client.send(new ListMultipartUploadsCommand({ Bucket, Prefix }));
    return Uploads.flatMap(({ Key }) => Key ?? []).toSorted();
  };
  return { url: `s3://${Bucket}`, env, uploads, stop };
}
