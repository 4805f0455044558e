import { must } from '@circlet/shared/assert.ts';
import type { Blame } from '../../checks/key-ledger.ts';
import type { World } from '../../world/world.ts';
import { type BucketWorkload, type ClientStep, clocksErrMs, type Plan } from '../plan.ts';
import type { Exchange, Gateways } from './gateways.ts';
import { type HttpRead, type HttpWrite, KeyHistory } from './history.ts';

/**
 * The keys of a plan are dealt out to three buckets:
 *
 *     last       the last write wins; all verbs, with contexts, conditions and TTLs
 *     timed      keeps siblings, and has a TTL of its own; blind puts
 *     switched   the last write wins until an operator changes that; blind puts
 */
const BUCKETS = ['last', 'timed', 'last', 'switched'] as const;

interface Key {
  readonly name: string;
  readonly bucket: (typeof BUCKETS)[number];
  readonly history: KeyHistory;
  /** By client. */
  readonly contexts: Map<number, string>;
}

export interface BucketClientsOptions {
  readonly plan: Plan;
  readonly workload: BucketWorkload;
  readonly world: World;
  readonly gateways: Gateways;
  readonly blame: Blame;
  readonly tell: (line: string) => void;
}

/** The longest timeout of a plan would outlast its run. */
const TIMEOUT_MS_MAX = 4_000;
/** A request may wait for the bucket properties before its timeout begins. */
const PATIENCE_MS = 1_000;
/** A change of properties is in force everywhere after five seconds, by clocks that drift. */
const IN_FORCE_MS = 5_050;
/** Clocks that are closer than this never make a coordinator refuse a write or correct its time. */
const CLOSE_CLOCKS_MS = 480;

/** Does the client steps of a plan over HTTP, and checks every response against the history of its key. */
export class BucketClients {
  /** How often each status was answered. */
  readonly answered: Record<string, number> = {};
  private readonly options: BucketClientsOptions;
  private readonly keys: readonly Key[];
  private readonly areClocksClose: boolean;
  /** When `switched` was known to keep siblings. */
  private switchedMs = Number.POSITIVE_INFINITY;

  constructor(options: BucketClientsOptions) {
    this.options = options;
    const { plan, blame } = options;
    const skewMs = 2 * clocksErrMs(plan) + 2;
    this.areClocksClose = skewMs < CLOSE_CLOCKS_MS;
    this.keys = Array.from({ length: plan.shape.keys }, (_, i) => {
      const bucket = must(BUCKETS[(i + plan.seed) % BUCKETS.length], 'a bucket');
      const history = new KeyHistory(
        `${bucket}/key-${i}`,
        this.areClocksClose ? skewMs : Number.POSITIVE_INFINITY,
        blame,
      );
      return { name: `key-${i}`, bucket, history, contexts: new Map() };
    });
  }

  /** All at once, so that the registry has siblings to unite. */
  async createBuckets(): Promise<void> {
    await Promise.all([
      this.setProperties('last', { reconcile: 'lww' }, 0),
      this.setProperties('timed', { ttlSeconds: this.options.workload.ttlSeconds }, 1),
      this.setProperties('switched', { reconcile: 'lww' }, 2),
    ]);
    this.options.gateways.outdateBuckets();
  }

  async switchBucket(): Promise<void> {
    await this.setProperties('switched', {}, 0);
    this.switchedMs = this.options.world.nowMs;
  }

  async act(step: ClientStep): Promise<void> {
    const key = must(this.keys[step.key], 'a key of the plan');
    if (step.verb === 'get' || step.verb === 'list') await this.get(key, step);
    else if (key.bucket === 'last' && step.session) await this.handOver(key, step);
    else await this.write(key, step);
  }

  /** When all is calm, and every coordinator knows the present properties. */
  async readAll(): Promise<void> {
    const step = { id: -1, client: 0, via: 0, quorum: { sloppy: false, timeoutMs: TIMEOUT_MS_MAX } };
    for (const key of this.keys) {
      const read = await this.get(key, step);
      if (read === undefined) this.options.blame('liveness', `${key.name}: the last read over HTTP failed`);
      else if (key.bucket === 'switched') key.history.keepsAll(read, this.switchedMs + IN_FORCE_MS);
    }
  }

  /** Two clients write right after each other through two coordinators, sooner than their clocks differ, and one reads. */
  private async handOver(key: Key, step: ClientStep): Promise<void> {
    await this.write(key, {
      ...step,
      id: step.id + 0.5,
      client: step.client + 1,
      via: step.via + 1,
      verb: 'blindPut',
    });
    await this.write(key, step);
    await this.get(key, step);
  }

  private async setProperties(bucket: string, properties: object, first: number): Promise<void> {
    const { gateways, tell } = this.options;
    const init = { method: 'PUT', body: JSON.stringify(properties) };
    for (let attempt = first; ; attempt++) {
      const { response } = await gateways.request(
        this.via(attempt),
        '',
        `/v1/buckets/${bucket}`,
        init,
        12_000,
      );
      tell(`the operator sets ${bucket} to ${init.body}: ${response?.status ?? 'no response'}`);
      if (response?.status === 200) return;
      await gateways.wait(500);
    }
  }

  private async get(
    key: Key,
    step: Pick<ClientStep, 'id' | 'client' | 'via' | 'quorum'>,
  ): Promise<HttpRead | undefined> {
    const { world } = this.options;
    const beganMs = world.nowMs;
    const name = `get ${step.id}`;
    const { response, knewBuckets, couldRead } = await this.send(key, step, name, 0, {
      headers: { accept: 'application/json' },
    });
    if (response === undefined || ![200, 300, 404].includes(response.status)) return undefined;
    const read = { name, beganMs, endedMs: world.nowMs, values: valuesIn(response), isSure: couldRead };
    key.history.showsNothingExpired(read);
    if (key.bucket === 'last' && knewBuckets) key.history.lastWins(read);
    if (key.bucket === 'timed') key.history.keepsAll(read, 0);
    return read;
  }

  private async write(key: Key, step: ClientStep): Promise<void> {
    const { world, workload, plan, blame } = this.options;
    const init = requestOf(key, step);
    const ttlSeconds =
      key.bucket === 'switched'
        ? undefined
        : (step.ttlSeconds ?? (key.bucket === 'timed' ? workload.ttlSeconds : undefined));
    const write: HttpWrite = {
      name: `w${step.id}`,
      isDelete: init.method === 'DELETE',
      ttlMs: ttlSeconds === undefined ? Number.POSITIVE_INFINITY : ttlSeconds * 1000,
      beganMs: world.nowMs,
      endedMs: Number.POSITIVE_INFINITY,
      outcome: 'unknown',
      knewBuckets: false,
      couldRead: false,
    };
    key.history.writes.push(write);
    const attempts: Exchange[] = [];
    const retries = 'idempotency-key' in init.headers ? step.retries : 0;
    do attempts.push(await this.send(key, step, `${init.method} ${write.name}`, attempts.length, init));
    while (attempts.length <= retries && outcomeOf(attempts.at(-1)) === 'unknown');
    const outcomes = attempts.map(outcomeOf);
    write.outcome = outcomes.includes('ok') ? 'ok' : outcomes.includes('unknown') ? 'unknown' : 'none';
    write.knewBuckets = attempts.every(({ knewBuckets }) => knewBuckets);
    write.couldRead = attempts.every(({ couldRead }) => couldRead);
    // An attempt that got no response may be waiting in a frozen coordinator.
    if (attempts.every(({ response }) => response !== undefined)) write.endedMs = world.nowMs;
    const code = problemIn(attempts.at(-1))?.code;
    if (code === 'too_many_siblings' && key.bucket === 'timed')
      key.history.wasFull(write, plan.shape.siblingsMax);
    if (code === 'clock_off' && this.areClocksClose)
      blame('bucket', `${write.name} was refused for a clock that is right`);
    if (code === 'internal' || code?.startsWith('invalid_') === true)
      blame('sound', `${write.name}: ${code}`);
  }

  private async send(
    key: Key,
    { client, via, quorum }: Pick<ClientStep, 'client' | 'via' | 'quorum'>,
    what: string,
    attempt: number,
    init: RequestInit,
  ): Promise<Exchange> {
    const timeoutMs = Math.min(quorum.timeoutMs, TIMEOUT_MS_MAX);
    const path = `/v1/kv/${key.bucket}/${key.name}?sloppy=${quorum.sloppy}&timeout=${timeoutMs}`;
    const coordinator = this.via(via + attempt);
    this.options.tell(
      `c${client + 1} ${what} ${path} through ${coordinator} ${Object.keys(init.headers ?? {}).join(' ')}`,
    );
    const exchange = await this.options.gateways.request(
      coordinator,
      key.name,
      path,
      init,
      timeoutMs + PATIENCE_MS,
    );
    const { response, couldRead } = exchange;
    const said = `http ${problemIn(exchange)?.code ?? response?.status ?? 'no response'}`;
    this.answered[said] = (this.answered[said] ?? 0) + 1;
    const shown = response?.status === 200 ? ` ${response.text}` : '';
    this.options.tell(`c${client + 1} ${what}: ${said}${shown}${couldRead ? '' : ', with a poor read'}`);
    const context = response?.headers.get('circlet-context') ?? undefined;
    if (context !== undefined) key.contexts.set(client, context);
    return exchange;
  }

  private via(index: number): string {
    const { coordinators } = this.options.world;
    return must(coordinators[index % coordinators.length], 'there is a coordinator');
  }
}

function requestOf(
  { bucket, contexts }: Key,
  step: ClientStep,
): RequestInit & { readonly headers: Record<string, string> } {
  const { id, verb, client, retries, ttlSeconds, condition, isSequenced } = step;
  const isLast = bucket === 'last';
  const isDelete = isLast && (verb === 'delete' || verb === 'blindDelete');
  const context = isLast && verb !== 'blindPut' && verb !== 'blindDelete' ? contexts.get(client) : undefined;
  const isKeyed = retries > 0 && (!isDelete || context !== undefined);
  const headers = {
    ...(context !== undefined && { 'circlet-context': context }),
    ...(isKeyed && { 'idempotency-key': `i${id}` }),
    ...(isKeyed && isSequenced === true && { 'circlet-sequence': '1' }),
    ...(isLast && !isDelete && condition === 'absent' && { 'if-none-match': '*' }),
    ...(bucket !== 'switched' && !isDelete && ttlSeconds !== undefined && { 'circlet-ttl': `${ttlSeconds}` }),
  };
  return isDelete ? { method: 'DELETE', headers } : { method: 'PUT', headers, body: `w${id}` };
}

function valuesIn({ status, text }: NonNullable<Exchange['response']>): readonly string[] {
  if (status !== 300) return status === 200 ? [text] : [];
  const { siblings } = JSON.parse(text) as { readonly siblings: readonly { readonly valueBase64: string }[] };
  return siblings.map(({ valueBase64 }) => Buffer.from(valueBase64, 'base64').toString());
}

function problemIn(
  exchange: Exchange | undefined,
): { readonly code: string; readonly outcome?: 'none' | 'unknown' } | undefined {
  const response = exchange?.response;
  return response === undefined || response.status < 400 ? undefined : JSON.parse(response.text);
}

function outcomeOf(exchange: Exchange | undefined): HttpWrite['outcome'] {
  if (exchange?.response === undefined) return 'unknown';
  const problem = problemIn(exchange);
  return problem === undefined ? 'ok' : (problem.outcome ?? 'none');
}
