import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { Client, credentials } from '@grpc/grpc-js';
import { bytesAt, encode, integerAt } from './protobuf.ts';
import { type AtomicTarget, keyName, type Target } from './target.ts';

/** Starts three etcd members with default settings, and connects to each over gRPC. */
export async function startEtcd(program: string): Promise<Target> {
  const directory = mkdtempSync(join(tmpdir(), 'circlet-etcd-'));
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
    new Promise<Buffer>((resolve, reject) => {
      const stub = stubs[client % stubs.length] as Client;
      stub.makeUnaryRequest(`/etcdserverpb.KV/${method}`, asIs, asIs, request, (error, response) =>
        response === undefined ? reject(error) : resolve(response),
      );
    });
  for (const client of stubs.keys())
    await untilSucceeds('etcd accepts a put', () => call(client, 'Put', encode({ 1: Buffer.from('ready') })));

  return {
    name: 'etcd',
    servers: { etcd: children.map(({ pid }) => pid ?? 0) },
    async put(client, key, value) {
      await call(client, 'Put', putRequest(Buffer.from(keyName(key)), value));
    },
    get: (client, key) => getKey(call, client, Buffer.from(keyName(key))),
    atomic: atomicTargetOf(call),
    async stop() {
      for (const stub of stubs) stub.close();
      kill();
      await Promise.all(exits);
      remove();
      cancelCleanUp();
    },
  };
}

const asIs = (bytes: Buffer) => bytes;

type Call = (client: number, method: 'Put' | 'Range' | 'Txn', request: Buffer) => Promise<Buffer>;

// The requests, with the field numbers of etcd's rpc.proto.
const putRequest = (key: Buffer, value: Buffer) => encode({ 1: key, 2: value });
/** Linearizable, which is etcd's default. */
const rangeRequest = (key: Buffer) => encode({ 1: key });
const TARGET_MOD_REVISION = 2;

/** Puts the value if the key has this `mod_revision`, which is 0 while it is absent. Otherwise gets the key. */
function txnRequest(key: Buffer, revision: number, value: Buffer): Buffer {
  const compare = encode({ 2: TARGET_MOD_REVISION, 3: key, 6: revision });
  return encode({
    1: compare,
    2: encode({ 2: putRequest(key, value) }),
    3: encode({ 1: rangeRequest(key) }),
  });
}

/** Returns the key's `mod_revision` after a Txn, and its value if the comparison failed. */
function txnResultOf(response: Buffer): { readonly revision: number; readonly current?: Buffer } {
  const hasSucceeded = integerAt(response, 2) === 1;
  // header.revision
  if (hasSucceeded) return { revision: integerAt(response, 1, 3) };
  // responses[0].response_range.kvs[0]
  const keyValue = bytesAt(response, 3, 1, 2);
  return { revision: integerAt(keyValue, 3), current: bytesAt(keyValue, 5) };
}

async function getKey(call: Call, client: number, name: Buffer): Promise<void> {
  if (!(await call(client, 'Range', rangeRequest(name))).includes(name))
    throw new Error('etcd lacks the key');
}

const nameOf = (key: number) => Buffer.from(`a${keyName(key)}`);

function atomicTargetOf(call: Call): AtomicTarget {
  const counter = Buffer.from('counter');
  const revisions = new Map<number, number>();
  /** What each client last saw of the counter. Clients share nothing, as if they were separate processes. */
  const seen = new Map<number, { readonly revision: number; readonly count: number }>();
  return {
    async compareAndSet(client, key, value) {
      const request = txnRequest(nameOf(key), revisions.get(key) ?? 0, value);
      const { revision, current } = txnResultOf(await call(client, 'Txn', request));
      if (current !== undefined) throw new Error('the comparison failed');
      revisions.set(key, revision);
    },
    get: (client, key) => getKey(call, client, nameOf(key)),
    async increment(client) {
      for (;;) {
        const last = seen.get(client) ?? { revision: 0, count: 0 };
        const request = txnRequest(counter, last.revision, Buffer.from(String(last.count + 1)));
        const { revision, current } = txnResultOf(await call(client, 'Txn', request));
        const count = current === undefined ? last.count + 1 : Number(current.toString());
        seen.set(client, { revision, count });
        if (current === undefined) return count;
      }
    },
  };
}
