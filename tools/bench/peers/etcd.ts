import { once } from 'node:events';
import { join } from 'node:path';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { must } from '@circlet/shared/assert.ts';
import { Client, credentials, type ServiceError, status } from '@grpc/grpc-js';
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader';
import { fillInBatches, nameOf } from '../runner/filled-store.ts';
import { Processes } from './processes.ts';
import { type AtomicTarget, IMPATIENT_MS, type Target, type WatchTarget, type Writer } from './target.ts';

const PROTO = loadSync(join(import.meta.dirname, 'etcd.proto'), { longs: Number, defaults: true });
const METHODS: ServiceDefinition = Object.assign(
  {},
  ...['KV', 'Watch', 'Lease', 'Lock'].map((service) => PROTO[`etcdserverpb.${service}`]),
);
/** It outlasts a phase, so no lease needs a renewal. */
const LEASE_SECONDS = 600;
const TARGET_MOD_REVISION = 2;
/** The default deadline of etcdctl. etcd's client libraries have none. */
const DEADLINE_MS = 5_000;
const REBUILD_WITHIN_MS = 3_600_000;

interface Range {
  readonly kvs: readonly { readonly modRevision: number; readonly value: Buffer }[];
}

interface Responses {
  readonly Put: object;
  readonly Range: Range;
  readonly LeaseGrant: object;
  readonly Lock: { readonly header: { readonly revision: number }; readonly key: Buffer };
  readonly Unlock: object;
  readonly Txn: {
    readonly header: { readonly revision: number };
    readonly succeeded: boolean;
    readonly responses: readonly { readonly responseRange: Range }[];
  };
}

interface Member {
  readonly name: string;
  readonly address: string;
  readonly peerUrl: string;
}

interface Status {
  readonly header: { readonly member_id: string };
  readonly leader: string;
}

type Call = <M extends keyof Responses>(client: number, method: M, request: object) => Promise<Responses[M]>;

/** Starts three etcd members with default settings, and connects to each over gRPC. */
export async function startEtcd(program: string): Promise<Target & AsyncDisposable> {
  await using stack = new AsyncDisposableStack();
  const processes = stack.use(new Processes());
  const ports = await freePorts(6);
  const members = [0, 1, 2].map((i) => ({
    name: `e${i}`,
    address: `127.0.0.1:${ports[i]}`,
    peerUrl: `http://127.0.0.1:${ports[3 + i]}`,
  }));
  const start = ({ name, address, peerUrl }: Member, state: 'new' | 'existing') => {
    const flags = {
      name,
      'data-dir': join(processes.directory, name),
      'listen-client-urls': `http://${address}`,
      'advertise-client-urls': `http://${address}`,
      'listen-peer-urls': peerUrl,
      'initial-advertise-peer-urls': peerUrl,
      'initial-cluster': members.map((member) => `${member.name}=${member.peerUrl}`).join(','),
      'initial-cluster-state': state,
      logger: 'zap',
      'log-level': 'error',
    };
    processes.start(
      name,
      program,
      Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
    );
  };
  for (const member of members) start(member, 'new');

  const connect = (target: string, options = {}) =>
    stack.adopt(new Client(target, credentials.createInsecure(), options), (stub) => stub.close());
  const stubs = members.map(({ address }) => connect(address));
  const call: Call = (client, method, request) =>
    send(stubs[client % stubs.length] as Client, method, request);
  // etcd's own client, which is written in Go, balances in the same way.
  const balanced = connect(`ipv4:${members.map(({ address }) => address).join()}`, {
    'grpc.service_config': JSON.stringify({ loadBalancingConfig: [{ round_robin: {} }] }),
    // A restarted member must be in use again before the next fault.
    'grpc.max_reconnect_backoff_ms': 1_000,
  });
  const writerOf =
    (deadlineMs: number): Writer =>
    async (key, value) => {
      await send(balanced, 'Put', { key: Buffer.from(nameOf(key)), value }, Date.now() + deadlineMs);
    };
  const untilHealthy = async () => {
    for (const client of stubs.keys())
      await untilSucceeds('etcd accepts a put', () => call(client, 'Put', { key: Buffer.from('ready') }));
  };
  const memberIn = async (role: 'leader' | 'follower') => {
    for (const member of members) {
      const { header, leader } = (await post(member, 'maintenance/status', {})) as Status;
      if ((header.member_id === leader) === (role === 'leader')) return { ...member, id: header.member_id };
    }
    throw new Error(`etcd has no ${role}`);
  };
  await untilHealthy();

  const running = stack.move();
  return {
    name: 'etcd',
    get servers() {
      return { etcd: processes.pids };
    },
    fill: (keys, value) =>
      fillInBatches(keys, (client, names) =>
        call(client, 'Txn', {
          success: names.map((name) => ({ requestPut: { key: Buffer.from(name), value } })),
        }),
      ),
    async put(client, key, value) {
      await call(client, 'Put', { key: Buffer.from(nameOf(key)), value });
    },
    get: (client, key) => getKey(call, client, Buffer.from(nameOf(key))),
    atomic: atomicTargetOf(call),
    watches: watchTargetOf(stubs, call),
    async wipeNode() {
      const [leader, member] = [await memberIn('leader'), await memberIn('follower')];
      await processes.kill(member.name);
      processes.remove(member.name);
      // etcd refuses these until its members have been connected for five seconds.
      await untilSucceeds('etcd removes the member', () =>
        post(leader, 'cluster/member/remove', { ID: member.id }),
      );
      await untilSucceeds('etcd adds the member', () =>
        post(leader, 'cluster/member/add', { peerURLs: [member.peerUrl] }),
      );
      return async (onTransfer) => {
        start(member, 'existing');
        onTransfer();
        // A member serves a linearizable read only when it has caught up.
        const read = () => post(member, 'kv/range', { key: btoa('ready') });
        await untilSucceeds('the new member serves a read', read, REBUILD_WITHIN_MS);
      };
    },
    writers: () => ({ default: writerOf(DEADLINE_MS), impatient: writerOf(IMPATIENT_MS) }),
    // An election starts after a random time, so the leader takes three turns.
    victims: (['leader', 'leader', 'leader', 'follower'] as const).map((kind) => ({
      kind,
      async choose() {
        const member = await memberIn(kind);
        return {
          pid: processes.pid(member.name),
          kill: () => processes.kill(member.name),
          restart: async () => start(member, 'existing'),
        };
      },
    })),
    untilHealthy,
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

function send<M extends keyof Responses>(
  stub: Client,
  method: M,
  request: object,
  deadline = Infinity,
): Promise<Responses[M]> {
  const { path, requestSerialize, responseDeserialize } = must(METHODS[method], `etcd.proto has ${method}`);
  return new Promise((resolve, reject) => {
    stub.makeUnaryRequest(
      path.replace('etcdserverpb.Lock', 'v3lockpb.Lock'),
      requestSerialize,
      responseDeserialize,
      request,
      { deadline },
      (error, response) => (response === undefined ? reject(error) : resolve(response as never)),
    );
  });
}

/** Calls etcd's JSON gateway. */
async function post({ address }: Member, path: string, request: object): Promise<unknown> {
  const response = await fetch(`http://${address}/v3/${path}`, {
    method: 'POST',
    body: JSON.stringify(request),
  });
  if (!response.ok) throw new Error(`etcd ${path}: ${await response.text()}`);
  return await response.json();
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

function watchTargetOf(stubs: readonly Client[], call: Call): WatchTarget {
  const { path, requestSerialize, responseDeserialize } = must(METHODS['Watch'], 'etcd.proto has Watch');
  let leases = 0;
  return {
    async watch(client, key, onValue) {
      const stub = stubs[client % stubs.length] as Client;
      const stream = stub.makeBidiStreamRequest<object, object>(path, requestSerialize, responseDeserialize);
      stream.on('data', ({ events }: { readonly events: readonly { readonly kv: Range['kvs'][0] }[] }) => {
        for (const { kv } of events) onValue(kv.value);
      });
      stream.write({ createRequest: { key: Buffer.from(nameOf(key)) } });
      await once(stream, 'data');
      return async () => {
        stream.cancel();
        const [error] = (await once(stream, 'error')) as [ServiceError];
        if (error.code !== status.CANCELLED) throw error;
      };
    },
    async contender(client) {
      const lease = ++leases;
      await call(client, 'LeaseGrant', { ttl: LEASE_SECONDS, id: lease });
      return async (work) => {
        const { header, key } = await call(client, 'Lock', { name: Buffer.from('lock'), lease });
        work(BigInt(header.revision));
        await call(client, 'Unlock', { key });
      };
    },
  };
}
