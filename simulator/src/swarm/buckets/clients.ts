import { must } from '@circlet/shared/assert.ts';
import { type BucketWorkload, type ClientStep, clockErrorMs, type Plan } from '../plan.ts';
import type { Exchange } from './gateways.ts';
import type { HttpRun } from './http-run.ts';
import { type HttpRead, type HttpWrite, KeyHistory } from './history.ts';

/**
 * The keys of a plan are spread over four buckets:
 *
 *     last       last write wins; all verbs, with contexts, conditions and TTLs
 *     timed      keeps siblings and has a default TTL; blind puts
 *     switched   last write wins until an operator turns that off; blind puts
 *     replaced   keeps siblings; puts with `replace=1`
 */
const BUCKETS = ['last', 'timed', 'last', 'switched', 'replaced'] as const;

interface BucketKey {
  readonly name: string;
  readonly bucket: (typeof BUCKETS)[number];
  readonly history: KeyHistory;
  /** The last context token of each client. */
  readonly contexts: Map<number, string>;
}

export interface BucketClientsOptions {
  readonly plan: Plan;
  readonly workload: BucketWorkload;
  readonly run: HttpRun;
}

/** Caps timeouts, because a plan's longest one would outlast the run. */
const TIMEOUT_MS_MAX = 4_000;
/** A request may wait for the bucket properties before its timeout begins. */
const GRACE_MS = 1_000;
/** A change of properties takes effect everywhere within five seconds, plus clock drift. */
const IN_FORCE_MS = 5_050;
/** With clocks closer than this, a coordinator never refuses a write or corrects its timestamp. */
const CLOSE_CLOCKS_MS = 480;

/**
 * Performs the client steps of a plan over HTTP, and checks every response against the history of its key.
 */
export class BucketClients {
  private readonly options: BucketClientsOptions;
  private readonly keys: readonly BucketKey[];
  private readonly areClocksClose: boolean;
  /** When the change of `switched` to keeping siblings was acknowledged. */
  private switchedMs = Number.POSITIVE_INFINITY;

  constructor(options: BucketClientsOptions) {
    this.options = options;
    const { plan, run } = options;
    const skewMs = 2 * clockErrorMs(plan) + 2;
    this.areClocksClose = skewMs < CLOSE_CLOCKS_MS;
    this.keys = Array.from({ length: plan.shape.keys }, (_, i) => {
      const bucket = must(BUCKETS[(i + plan.seed) % BUCKETS.length], 'a bucket');
      const history = new KeyHistory(
        `${bucket}/key-${i}`,
        this.areClocksClose ? skewMs : Number.POSITIVE_INFINITY,
        run.blame,
      );
      return { name: `key-${i}`, bucket, history, contexts: new Map() };
    });
  }

  /** Creates the buckets concurrently, so that the registry has siblings to merge. */
  async createBuckets(): Promise<void> {
    await Promise.all([
      this.options.run.setProperties('last', { reconcile: 'lww' }, 0),
      this.options.run.setProperties('timed', { ttlSeconds: this.options.workload.ttlSeconds }, 1),
      this.options.run.setProperties('switched', { reconcile: 'lww' }, 2),
    ]);
    this.options.run.gateways.outdateBuckets();
  }

  async switchBucket(): Promise<void> {
    await this.options.run.setProperties('switched', {}, 0);
    this.switchedMs = this.options.run.gateways.world.nowMs;
  }

  async act(step: ClientStep): Promise<void> {
    const key = must(this.keys[step.key], 'a key of the plan');
    if (step.verb === 'get' || step.verb === 'list') await this.get(key, step);
    else if (step.verb === 'touch') await this.touch(key, step);
    else if (key.bucket === 'last' && step.session) await this.writeBackToBack(key, step);
    else await this.write(key, step);
  }

  /** Reads every key. Call this once the cluster is calm and every coordinator has the current properties. */
  async readAll(): Promise<void> {
    const step = { id: -1, client: 0, via: 0, quorum: { sloppy: false, timeoutMs: TIMEOUT_MS_MAX } };
    for (const key of this.keys) {
      const read = await this.get(key, step);
      if (read === undefined)
        this.options.run.blame('liveness', `${key.name}: the last read over HTTP failed`);
      else if (key.bucket === 'switched') key.history.checkKeepsAll(read, this.switchedMs + IN_FORCE_MS);
      else if (key.bucket === 'replaced') {
        // A majority can miss a failed write that only one owner has.
        const { response } = await this.send(
          key,
          step,
          'PUT final',
          0,
          { method: 'PUT', body: 'final' },
          '&r=all',
        );
        const after = await this.send(key, step, 'get final', 0, {});
        if (response?.status !== 204 || after.response?.text !== 'final')
          this.options.run.blame(
            'bucket',
            `${key.name}: a replace in a calm cluster did not leave just its value`,
          );
      }
    }
  }

  /** Writes twice through two coordinators, closer together than their clocks differ, and then reads. */
  private async writeBackToBack(key: BucketKey, step: ClientStep): Promise<void> {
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

  private async get(
    key: BucketKey,
    step: Pick<ClientStep, 'id' | 'client' | 'via' | 'quorum'>,
  ): Promise<HttpRead | undefined> {
    const { world } = this.options.run.gateways;
    const beganMs = world.nowMs;
    const name = `get ${step.id}`;
    const { response, knewBuckets, couldRead } = await this.send(key, step, name, 0, {
      headers: { accept: 'application/json' },
    });
    if (response === undefined || ![200, 300, 404].includes(response.status)) return undefined;
    const read = { name, beganMs, endedMs: world.nowMs, values: valuesIn(response), isComplete: couldRead };
    key.history.checkNoneExpired(read);
    if (key.bucket === 'last' && knewBuckets) key.history.checkLastWins(read);
    if (key.bucket === 'timed') key.history.checkKeepsAll(read, 0);
    if (key.bucket === 'replaced') key.history.checkReplacedBySurvivor(read);
    return read;
  }

  private async touch(key: BucketKey, step: ClientStep): Promise<void> {
    const { world } = this.options.run.gateways;
    const { ttlSeconds = 0 } = step;
    const ttlMs = ttlSeconds === 0 ? Number.POSITIVE_INFINITY : ttlSeconds * 1000;
    const touch = { ttlMs, beganMs: world.nowMs, endedMs: Number.POSITIVE_INFINITY };
    key.history.touches.push(touch);
    const init = { method: 'POST', headers: { 'circlet-ttl': `${ttlSeconds}` } };
    const { response } = await this.send(key, step, `touch ${step.id}`, 0, init);
    if (response !== undefined) touch.endedMs = world.nowMs;
    await this.get(key, step);
  }

  private async write(key: BucketKey, step: ClientStep): Promise<void> {
    const { workload, plan, run } = this.options;
    const { blame, gateways } = run;
    const { world } = gateways;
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
      key.history.checkSiblingLimit(write, plan.shape.siblingsMax);
    if (code === 'clock_off' && this.areClocksClose)
      blame('bucket', `${write.name} got clock_off, although the clocks are close`);
    if (code === 'internal' || code?.startsWith('invalid_') === true)
      blame('sound', `${write.name}: ${code}`);
  }

  private async send(
    key: BucketKey,
    { client, via, quorum }: Pick<ClientStep, 'client' | 'via' | 'quorum'>,
    label: string,
    attempt: number,
    init: RequestInit,
    query = '',
  ): Promise<Exchange> {
    const timeoutMs = Math.min(quorum.timeoutMs, TIMEOUT_MS_MAX);
    const replace = key.bucket === 'replaced' && init.method === 'PUT' ? '&replace=1' : '';
    const path = `/v1/${init.method === 'POST' ? 'touch/' : ''}kv/${key.bucket}/${key.name}?sloppy=${quorum.sloppy}&timeout=${timeoutMs}${replace}${query}`;
    const coordinator = this.via(via + attempt);
    this.options.run.narrate(
      `c${client + 1} ${label} ${path} through ${coordinator} ${Object.keys(init.headers ?? {}).join(' ')}`,
    );
    const exchange = await this.options.run.gateways.request(
      coordinator,
      key.name,
      path,
      init,
      timeoutMs + GRACE_MS,
    );
    const { response, couldRead } = exchange;
    const result = `http ${problemIn(exchange)?.code ?? response?.status ?? 'no response'}`;
    this.options.run.count(result);
    const shown = response?.status === 200 ? ` ${response.text}` : '';
    this.options.run.narrate(
      `c${client + 1} ${label}: ${result}${shown}${couldRead ? '' : ', with a degraded read'}`,
    );
    const context = response?.headers.get('circlet-context') ?? undefined;
    if (context !== undefined) key.contexts.set(client, context);
    return exchange;
  }

  private via(index: number): string {
    const { coordinators } = this.options.run.gateways.world;
    return must(coordinators[index % coordinators.length], 'there is a coordinator');
  }
}

function requestOf(
  { bucket, contexts }: BucketKey,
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
    ...(isLast && !isDelete && condition !== undefined && context !== undefined && { 'if-match': '*' }),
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
