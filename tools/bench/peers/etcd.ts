import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { must } from '@circlet/shared/assert.ts';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { Client, credentials, Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader';
import { Agent, fetch } from 'undici';
import { fillInBatches, nameOf } from '../runner/filled-store.ts';
import { etcdProgram } from './etcd-program.ts';
import { hedged } from './hedged.ts';
import { Processes } from './processes.ts';
import {
  type AtomicTarget,
  IMPATIENT_MS,
  type Target,
  type TransactionTarget,
  type WatchTarget,
  type Writer,
} from './target.ts';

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
  readonly clientUrl: string;
  readonly peerUrl: string;
}

interface Status {
  readonly header: { readonly member_id: string; readonly revision: string };
  readonly leader: string;
}

type Call = <M extends keyof Responses>(
  client: number,
  method: M,
  request: object,
  deadline?: number,
) => Promise<Responses[M]>;
/** Calls etcd's JSON gateway. */
type Post = (member: Member, path: string, request: object) => Promise<unknown>;

/**
 * Starts three etcd members with default settings, and connects to each over gRPC. With `isSecure`, clients use TLS
 * and a user's token, and members use mutual TLS.
 */
export async function startEtcd(isSecure = false): Promise<Target & AsyncDisposable> {
  const program = etcdProgram();
  await using stack = new AsyncDisposableStack();
  const processes = stack.use(new Processes());
  const ports = await freePorts(6);
  const tls = isSecure ? selfSigned(processes.directory) : undefined;
  const scheme = isSecure ? 'https' : 'http';
  const members = [0, 1, 2].map((i) => ({
    name: `e${i}`,
    address: `127.0.0.1:${ports[i]}`,
    clientUrl: `${scheme}://127.0.0.1:${ports[i]}`,
    peerUrl: `${scheme}://127.0.0.1:${ports[3 + i]}`,
  }));
  const start = ({ name, clientUrl, peerUrl }: Member, state: 'new' | 'existing') => {
    const flags = {
      name,
      'data-dir': join(processes.directory, name),
      'listen-client-urls': clientUrl,
      'advertise-client-urls': clientUrl,
      'listen-peer-urls': peerUrl,
      'initial-advertise-peer-urls': peerUrl,
      'initial-cluster': members.map((member) => `${member.name}=${member.peerUrl}`).join(','),
      'initial-cluster-state': state,
      'log-level': 'error',
      ...(tls && {
        'cert-file': tls.certFile,
        'key-file': tls.keyFile,
        'peer-cert-file': tls.certFile,
        'peer-key-file': tls.keyFile,
        'peer-trusted-ca-file': tls.certFile,
        'peer-client-cert-auth': true,
      }),
    };
    processes.start(
      name,
      program,
      Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
    );
  };
  for (const member of members) start(member, 'new');

  const channel = tls ? credentials.createSsl(Buffer.from(tls.cert)) : credentials.createInsecure();
  const stubs = members.map(({ address }) => {
    const stub = new Client(address, channel, {
      // A restarted member must be in use again before the next fault.
      'grpc.max_reconnect_backoff_ms': 1_000,
      ...(tls && { 'grpc.ssl_target_name_override': 'localhost' }),
    });
    return stack.adopt(stub, () => stub.close());
  });
  const metadata = new Metadata();
  const call: Call = (client, method, request, deadline) =>
    send(stubs[client % stubs.length] as Client, method, request, metadata, deadline);
  const gateway = stack.adopt(new Agent(tls && { connect: { ca: tls.cert } }), (agent) => agent.close());
  const post: Post = async ({ clientUrl }, path, request) => {
    const [token] = metadata.get('token');
    const response = await fetch(`${clientUrl}/v3/${path}`, {
      method: 'POST',
      headers: token === undefined ? {} : { authorization: String(token) },
      body: JSON.stringify(request),
      dispatcher: gateway,
    });
    if (!response.ok) throw new Error(`etcd ${path}: ${await response.text()}`);
    return await response.json();
  };
  // First attempts are spread over the members, as with etcd's own client. While the leader is frozen, a put hangs on
  // every member, so a client cannot tell which to avoid. Only a retry on all of them never waits for the frozen one.
  const writerOf =
    (hedgeDelayMs: number, retriesOn: 'next' | 'all'): Writer =>
    (key, value) => {
      const first = randomInt(stubs.length);
      const request = { key: Buffer.from(nameOf(key)), value };
      const put = (member: number) => call(member, 'Put', request, Date.now() + DEADLINE_MS);
      return hedged(hedgeDelayMs, (n) =>
        n > 0 && retriesOn === 'all' ? Promise.any([...stubs.keys()].map(put)) : put(first + n),
      );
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
  if (isSecure) metadata.set('token', await enableAuthentication(post, await memberIn('leader')));

  const running = stack.move();
  let compacted = '';
  return {
    name: 'etcd',
    isCompiledAhead: true,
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
    async compact() {
      const leader = await memberIn('leader');
      const { header } = (await post(leader, 'maintenance/status', {})) as Status;
      if (header.revision === compacted) return;
      compacted = header.revision;
      await post(leader, 'kv/compaction', { revision: compacted, physical: true });
    },
    async restart(change) {
      for (const { name } of members) await processes.kill(name);
      for (const { name } of members) change(join(processes.directory, name));
      for (const member of members) start(member, 'existing');
      await untilHealthy();
    },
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
    writers: () => ({ default: writerOf(DEADLINE_MS, 'next'), impatient: writerOf(IMPATIENT_MS, 'all') }),
    victims: (['leader', 'follower'] as const).map((kind) => ({
      kind,
      async choose() {
        const member = await memberIn(kind);
        return {
          pid: processes.pid(member.name),
          otherClient: members.findIndex(({ name }) => name !== member.name),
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
  metadata: Metadata,
  deadline = Infinity,
): Promise<Responses[M]> {
  const { path, requestSerialize, responseDeserialize } = must<ServiceDefinition[string]>(
    METHODS[method],
    `etcd.proto has ${method}`,
  );
  return new Promise((resolve, reject) => {
    stub.makeUnaryRequest(
      path.replace('etcdserverpb.Lock', 'v3lockpb.Lock'),
      requestSerialize,
      responseDeserialize,
      request,
      metadata,
      { deadline },
      (error, response) => (response === undefined ? reject(error) : resolve(response as never)),
    );
  });
}

/** Returns the token of a user who may read and write every key. */
async function enableAuthentication(post: Post, member: Member): Promise<string> {
  const everyKey = { permType: 'READWRITE', key: btoa('\0'), range_end: btoa('\0') };
  for (const name of ['root', 'bench']) {
    await post(member, 'auth/user/add', { name, password: name });
    await post(member, 'auth/role/add', { name });
    await post(member, 'auth/user/grant', { user: name, role: name });
  }
  await post(member, 'auth/role/grant', { name: 'bench', perm: everyKey });
  await post(member, 'auth/enable', {});
  const { token } = (await post(member, 'auth/authenticate', { name: 'bench', password: 'bench' })) as {
    readonly token: string;
  };
  return token;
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
    transactions: transactionTargetOf(call, revisions),
  };
}

const isAt = (key: Buffer, modRevision = 0) => ({ target: TARGET_MOD_REVISION, key, modRevision });

function transactionTargetOf(call: Call, revisions: Map<number, number>): TransactionTarget {
  return {
    async compareAndSet(client, keys, value) {
      const { succeeded, header } = await call(client, 'Txn', {
        compare: keys.map((key) => isAt(atomicKeyOf(key), revisions.get(key))),
        success: keys.map((key) => ({ requestPut: { key: atomicKeyOf(key), value } })),
      });
      if (!succeeded) throw new Error('the comparison failed');
      for (const key of keys) revisions.set(key, header.revision);
    },
    async put(client, names, value) {
      await call(client, 'Txn', {
        success: names.map((name) => ({ requestPut: { key: Buffer.from(name), value } })),
      });
    },
    // As in etcd's STM, a failed comparison returns the values for the next attempt.
    async increment(client, names) {
      const keys = names.map((name) => Buffer.from(name));
      const reads = keys.map((key) => ({ requestRange: { key } }));
      let last = await call(client, 'Txn', { success: reads });
      do {
        const seen = last.responses.map(({ responseRange }) => responseRange.kvs[0]);
        const next = seen.map((found) => Buffer.from(String(Number(found?.value.toString() ?? 0) + 1)));
        last = await call(client, 'Txn', {
          compare: keys.map((key, i) => isAt(key, seen[i]?.modRevision)),
          success: keys.map((key, i) => ({ requestPut: { key, value: next[i] } })),
          failure: reads,
        });
      } while (!last.succeeded);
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
