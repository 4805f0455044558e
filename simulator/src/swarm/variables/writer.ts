import { must } from '@circlet/shared/assert.ts';
import type { Blame } from '../../checks/key-ledger.ts';
import type { Exchange, Gateways } from '../buckets/gateways.ts';
import type { Draw } from '../draw.ts';
import { type Span, type Ttl, Variable } from './variable.ts';

/** The buckets of the writers, with their properties. */
export const BUCKETS = {
  plain: {},
  last: { reconcile: 'lww' },
  timed: { ttlSeconds: 12 },
  strict: { sloppy: false },
} as const;

export interface WriterOptions {
  readonly bucket: keyof typeof BUCKETS;
  readonly key: string;
  readonly gateways: Gateways;
  readonly draw: Draw;
  readonly blame: Blame;
  readonly narrate: (line: string) => void;
  readonly count: (result: string) => void;
}

type Response = NonNullable<Exchange['response']> & Span & { readonly hadUnknownOutcome: boolean };
type Fields = Readonly<Record<string, string>>;

/** The clients' time for one attempt, and their first pause after a failure. */
const ATTEMPT_MS = 7_000;
const RETRY_MS = 100;
const VERBS = ['get', 'get', 'get', 'list', 'set', 'set', 'batch', 'update', 'touch', 'delete'] as const;

/**
 * The only client of one key. It makes one call at a time with the default quorums and timeout, sends no context with
 * its reads, and retries as docs/http.md says. It knows nothing but its responses (invariant 18).
 */
export class Writer {
  private readonly options: WriterOptions;
  private readonly path: string;
  private readonly variable = new Variable();
  private sequence = 0;
  private via = 0;

  constructor(options: WriterOptions) {
    this.options = options;
    this.path = `kv/${options.bucket}/${options.key}`;
  }

  async act(): Promise<void> {
    this.via += this.options.draw.between(0, 1);
    await this[this.options.draw.pick(VERBS)]();
  }

  async get(): Promise<Response> {
    const response = await this.send('GET', `${this.path}?single=1`);
    if (response.status === 409) this.blame('a get found a conflict');
    else this.check('a get', response.status === 404 ? undefined : response.text, response);
    return response;
  }

  private async list(): Promise<void> {
    const { bucket, key } = this.options;
    const response = await this.send('GET', `kv/${bucket}?prefix=${key}`);
    const page = JSON.parse(response.text) as {
      keys: string[];
      cursor: unknown;
      complete: boolean;
      degraded?: true;
    };
    const isWhole = page.complete && page.degraded === undefined && page.cursor === null;
    if (isWhole) this.checkExists('a listing', page.keys.includes(key), response);
  }

  private async set(): Promise<void> {
    const isPlainPut = this.options.bucket === 'last' && this.options.draw.chance(0.7);
    await this.put(isPlainPut ? '' : '?replace=1', {});
  }

  private async update(): Promise<void> {
    await this.put('', contextOf(await this.get()));
  }

  private async put(query: string, headers: Fields): Promise<void> {
    const ttl = this.drawTtl();
    const all = { ...headers, ...this.nextWrite(), ...(ttl !== undefined && { 'circlet-ttl': `${ttl}` }) };
    const value = `${this.sequence}`;
    const response = await this.send('PUT', this.path + query, all, value);
    this.stored(response.status, value, ttl, response);
  }

  private async batch(): Promise<void> {
    const { bucket, key } = this.options;
    const ttl = this.drawTtl();
    const value = `${++this.sequence}`;
    const identity = { idempotencyKey: key, sequence: this.sequence };
    const expiry = ttl === 'keep' ? { keepTtl: true } : { ttlSeconds: ttl };
    const operation = {
      op: 'put',
      bucket,
      key,
      valueBase64: btoa(value),
      replace: true,
      ...identity,
      ...expiry,
    };
    const body = JSON.stringify({ operations: [operation] });
    const response = await this.send('POST', 'batch', { 'content-type': 'application/json' }, body);
    this.stored(statusOf('batch', response), value, ttl, response);
  }

  private async touch(): Promise<void> {
    const seconds = this.options.draw.pick([0, 8, 20]);
    const response = await this.send('POST', `touch/${this.path}`, { 'circlet-ttl': `${seconds}` });
    // An earlier attempt may have set an expiry that has passed since.
    const hasOutlastedTtl = seconds > 0 && response.endedMs - response.beganMs > 1_000 * (seconds - 1);
    if (!hasOutlastedTtl) this.checkExists('a touch', response.status === 204, response);
    if (response.status === 204) this.variable.expireAfter(seconds, response);
    // Otherwise the value may only just have expired, and still be there by another coordinator's clock.
    else if (hasOutlastedTtl) this.variable.delete();
    else if (response.hadUnknownOutcome) this.variable.mayExpireAfter(seconds, response);
  }

  /** Deletes with the context of a read, as the clients do, or without one. */
  private async delete(): Promise<void> {
    const context = this.options.draw.chance(0.5) ? contextOf(await this.get()) : {};
    const headers = 'circlet-context' in context ? { ...context, ...this.nextWrite() } : {};
    const { status } = await this.send('DELETE', this.path, headers);
    if (status !== 204) this.blame(`a delete got ${status}`);
    this.variable.delete();
  }

  private stored(status: number, value: string, ttl: Ttl | undefined, span: Span): void {
    if (status !== 204) this.blame(`the put of ${value} got ${status}`);
    const defaultSeconds = this.options.bucket === 'timed' ? BUCKETS.timed.ttlSeconds : 0;
    this.variable.set(value, ttl ?? defaultSeconds, defaultSeconds, span);
  }

  private drawTtl(): Ttl | undefined {
    const { draw } = this.options;
    return draw.chance(0.4) ? undefined : draw.pick(['keep', 0, 1, 4, 20] as const);
  }

  private nextWrite(): Fields {
    return { 'idempotency-key': this.options.key, 'circlet-sequence': `${++this.sequence}` };
  }

  private check(call: string, found: string | undefined, span: Span): void {
    const possible = this.variable.possible(span);
    if (!possible.includes(found))
      this.blame(`${call} found ${found} instead of ${possible.map(String).join(' or ')}`);
  }

  private checkExists(call: string, exists: boolean, span: Span): void {
    if (!this.variable.possible(span).some((value) => (value !== undefined) === exists))
      this.blame(`${call} found ${exists ? 'a value, but there is none' : 'no value, but there is one'}`);
  }

  private blame(what: string): void {
    this.options.blame('I18', `${this.path}: ${what}`);
  }

  /** Sends the request to one coordinator after another, until one gives a final response. */
  private async send(method: string, path: string, headers: Fields = {}, body?: string): Promise<Response> {
    const { gateways, key, narrate, count } = this.options;
    const { world } = gateways;
    const beganMs = world.nowMs;
    const retry: Record<string, string> = {};
    for (; ; this.via++) {
      const via = must(world.coordinators[this.via % world.coordinators.length], 'a coordinator');
      const name = `${key} ${method} ${path} through ${via}`;
      narrate(`${name} ${Object.keys(headers).join(' ')} ttl=${headers['circlet-ttl']} ${body ?? ''}`);
      const init = { method, headers: { ...headers, ...retry }, body: body ?? null };
      const { response } = await gateways.request(via, key, `/v1/${path}`, init, ATTEMPT_MS);
      const status = response && statusOf(path, response);
      narrate(`${name}: ${status ?? 'no response'} ${response?.text.slice(0, 400) ?? ''}`);
      count(`one writer ${status ?? 'no response'}`);
      if (response?.text.includes('"ownersDown"') === true) this.blame('a get took owners for down');
      if (response !== undefined && status !== undefined && status < 500 && status !== 429)
        return { ...response, beganMs, endedMs: world.nowMs, hadUnknownOutcome: 'circlet-retry' in retry };
      if (response?.text.includes('"outcome":"none"') !== true) retry['circlet-retry'] = 'true';
      await gateways.wait(RETRY_MS);
    }
  }
}

function contextOf({ headers }: Response): Fields {
  const context = headers.get('circlet-context');
  return context === null ? {} : { 'circlet-context': context };
}

/** Returns the status of the response, or of a batch's only operation. */
function statusOf(path: string, { status, text }: NonNullable<Exchange['response']>): number {
  if (path !== 'batch' || status !== 200) return status;
  const { results } = JSON.parse(text) as { readonly results: readonly { readonly status: number }[] };
  return must(results[0], 'a batch has a result').status;
}
