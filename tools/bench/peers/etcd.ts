import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { must } from '@circlet/shared/assert.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { Client, credentials } from '@grpc/grpc-js';
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader';
import { nameOf, scratchFolder } from '../runner/filled-store.ts';
import type { AtomicTarget, Target } from './target.ts';

const PROTO = loadSync(join(import.meta.dirname, 'etcd.proto'), { longs: Number, defaults: true });
const KV = PROTO['etcdserverpb.KV'] as ServiceDefinition;
const TARGET_MOD_REVISION = 2;

interface Range {
  readonly kvs: readonly { readonly modRevision: number; readonly value: Buffer }[];
}

interface Responses {
  readonly Put: object;
  readonly Range: Range;
  readonly Txn: {
    readonly header: { readonly revision: number };
    readonly succeeded: boolean;
    readonly responses: readonly { readonly responseRange: Range }[];
  };
}

type Call = <M extends keyof Responses>(client: number, method: M, request: object) => Promise<Responses[M]>;

/** Starts three etcd members with default settings, and connects to each over gRPC. */
export async function startEtcd(program: string): Promise<Target & AsyncDisposable> {
  const directory = scratchFolder().path;
  const ports = await freePorts(6);
  const members = [0, 1, 2].map((i) => ({
    name: `e${i}`,
    address: `127.0.0.1:${ports[i]}`,
    peerUrl: `http://127.0.0.1:${ports[3 + i]}`,
  }));
  const children = members.map(({ name, address, peerUrl }) => {
    const flags = {
      name,
      'data-dir': join(directory, name),
      'listen-client-urls': `http://${address}`,
      'advertise-client-urls': `http://${address}`,
      'listen-peer-urls': peerUrl,
      'initial-advertise-peer-urls': peerUrl,
      'initial-cluster': members.map((member) => `${member.name}=${member.peerUrl}`).join(','),
      logger: 'zap',
      'log-level': 'error',
    };
    return spawn(
      program,
      Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
      { stdio: 'ignore' },
    );
  });
  const exits = children.map((child) => once(child, 'exit'));
  const kill = () => children.forEach((child) => child.kill('SIGKILL'));
  const remove = () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  const cancelCleanUp = atExit(() => {
    kill();
    remove();
  });

  const stubs = members.map(({ address }) => new Client(address, credentials.createInsecure()));
  const call: Call = (client, method, request) =>
    new Promise((resolve, reject) => {
      const stub = stubs[client % stubs.length] as Client;
      const { path, requestSerialize, responseDeserialize } = must(KV[method], `etcd.proto has ${method}`);
      stub.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, (error, response) =>
        response === undefined ? reject(error) : resolve(response as never),
      );
    });
  for (const client of stubs.keys())
    await untilSucceeds('etcd accepts a put', () => call(client, 'Put', { key: Buffer.from('ready') }));

  return {
    name: 'etcd',
    servers: { etcd: children.map(({ pid }) => pid ?? 0) },
    async put(client, key, value) {
      await call(client, 'Put', { key: Buffer.from(nameOf(key)), value });
    },
    get: (client, key) => getKey(call, client, Buffer.from(nameOf(key))),
    atomic: atomicTargetOf(call),
    async [Symbol.asyncDispose]() {
      for (const stub of stubs) stub.close();
      kill();
      await Promise.all(exits);
      remove();
      cancelCleanUp();
    },
  };
}

/** The read is linearizable, which is etcd's default. */
async function getKey(call: Call, client: number, key: Buffer): Promise<void> {
  if ((await call(client, 'Range', { key })).kvs.length === 0) throw new Error('etcd lacks the key');
}

/**
 * Puts the value if the key has this `modRevision`, which is 0 while it is absent. Returns the key's revision
 * afterwards, and its value if the comparison failed.
 */
async function putIf(call: Call, client: number, key: Buffer, modRevision: number, value: Buffer) {
  const { succeeded, header, responses } = await call(client, 'Txn', {
    compare: [{ target: TARGET_MOD_REVISION, key, modRevision }],
    success: [{ requestPut: { key, value } }],
    failure: [{ requestRange: { key } }],
  });
  if (succeeded) return { revision: header.revision, current: undefined };
  const found = must(responses[0]?.responseRange.kvs[0], 'a key that fails a comparison exists');
  return { revision: found.modRevision, current: found.value };
}

const atomicKeyOf = (key: number) => Buffer.from(`a${nameOf(key)}`);

function atomicTargetOf(call: Call): AtomicTarget {
  const counter = Buffer.from('counter');
  const revisions = new Map<number, number>();
  /** What each client last saw of the counter. Clients share nothing, as if they were separate processes. */
  const seen = new Map<number, { readonly revision: number; readonly count: number }>();
  return {
    async compareAndSet(client, key, value) {
      const { revision, current } = await putIf(
        call,
        client,
        atomicKeyOf(key),
        revisions.get(key) ?? 0,
        value,
      );
      if (current !== undefined) throw new Error('the comparison failed');
      revisions.set(key, revision);
    },
    get: (client, key) => getKey(call, client, atomicKeyOf(key)),
    async increment(client) {
      for (;;) {
        const last = seen.get(client) ?? { revision: 0, count: 0 };
        const next = Buffer.from(String(last.count + 1));
        const { revision, current } = await putIf(call, client, counter, last.revision, next);
        const count = current === undefined ? last.count + 1 : Number(current.toString());
        seen.set(client, { revision, count });
        if (current === undefined) return count;
      }
    },
  };
}
