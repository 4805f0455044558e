import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { Writer } from '@circlet/shared/codec/bytes.ts';
import { Client, credentials } from '@grpc/grpc-js';
import { keyName, type Target } from './target.ts';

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
  const call = (client: number, method: 'Put' | 'Range', request: Buffer) =>
    new Promise<Buffer>((resolve, reject) => {
      const stub = stubs[client % stubs.length] as Client;
      stub.makeUnaryRequest(`/etcdserverpb.KV/${method}`, asIs, asIs, request, (error, response) =>
        response === undefined ? reject(error) : resolve(response),
      );
    });
  for (const client of stubs.keys())
    await untilSucceeds('etcd accepts a put', () => call(client, 'Put', encode(Buffer.from('ready'))));

  return {
    name: 'etcd',
    servers: { etcd: children.map(({ pid }) => pid ?? 0) },
    async put(client, key, value) {
      await call(client, 'Put', encode(Buffer.from(keyName(key)), value));
    },
    async get(client, key) {
      const name = Buffer.from(keyName(key));
      if (!(await call(client, 'Range', encode(name))).includes(name)) throw new Error('etcd lacks the key');
    },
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

/** Encodes protobuf bytes fields 1, 2 and so on. PutRequest is (key, value), and RangeRequest is (key). */
function encode(...fields: readonly Buffer[]): Buffer {
  const LENGTH_DELIMITED = 2;
  const writer = new Writer();
  fields.forEach((field, i) => {
    writer.u8(((i + 1) << 3) | LENGTH_DELIMITED);
    writer.varint(field.length);
    writer.bytes(field);
  });
  return Buffer.from(writer.view());
}
