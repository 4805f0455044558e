import type { Prng } from '@circlet/shared/prng.ts';
import type { Step } from './driver.ts';

/** A string that begins with `#` stands for a number with these digits. */
type Value = number | Readonly<Record<string, unknown>>;

export interface Item {
  readonly value: Value;
  /** In seconds, or 0 if it never expires. */
  readonly ttl: number;
  /** It still has the content type and the metadata with which the case began. */
  readonly hasLabels: boolean;
}

export type Items = Record<string, Item | undefined>;

export const textOf = (value: unknown): string => JSON.stringify(value).replaceAll(/"#(.*?)"/g, '$1');
export const valueOf = (text: string): Value => JSON.parse(text.replaceAll(/\d{16,}|\d+\.\d+/g, '"#$&"'));

/** Stands for a `2.0` that has left its key or its field. JavaScript then writes `2`, and the others need not. */
export const ANY_TWO = 'any 2';
const moved = (value: Value | undefined): unknown =>
  value && JSON.parse(JSON.stringify(value).replaceAll('#2.0', ANY_TWO));

const PATCH_FAULTS = new Set(['wrong_type', 'out_of_range']);

const isPatch = ({ op }: Step): boolean => op === 'patch' || op === 'increment';
const isWrite = ({ op }: Step): boolean => op !== 'get' && op !== 'check';

/** Runs steps one after another, as the manual describes the calls of a handle. */
export class Model {
  readonly before: Items;
  readonly items: Items;
  readonly steps: readonly Step[];
  /** The result of the last get. */
  read: Value | undefined;
  #readKey: string | undefined;
  readonly #done: Step[] = [];
  readonly #refusals: string[] = [];
  /** The key of a create had a value. */
  #isRepeat = false;
  readonly #bucketTtl: number;

  constructor(before: Items, bucketTtl: number, steps: readonly Step[] = []) {
    this.before = before;
    this.items = { ...before };
    this.#bucketTtl = bucketTtl;
    this.steps = steps;
    for (const step of steps) this.#run(step);
  }

  /** The codes with which the transaction may fail. If there is one, it must fail. */
  get refusals(): string[] {
    const isInvalid = Object.keys(this.before).some((key) => this.#fitsNoOperation(key));
    const codes = this.#refusals.map((code) =>
      this.#isRepeat && PATCH_FAULTS.has(code) ? 'precondition_failed' : code,
    );
    return [...codes, ...(isInvalid ? ['invalid_parameter'] : [])];
  }

  /** The key's steps that have run. */
  stepsOf(key: string): Step[] {
    return this.#done.filter((step) => step.key === key);
  }

  #run(step: Step): void {
    const { op, key } = step;
    const old = this.items[key];
    const stays = this.#readKey === key && op !== 'patch' && step.copy === 'whole';
    const read = (stays ? this.read : moved(this.read)) as Record<string, unknown>;
    const value = (
      step.copy ? { whole: read, nested: { inner: read }, id: { ref: read['id'] } }[step.copy] : step.value
    ) as Value;
    const ttl = this.#ttlAfter(old?.ttl, step);
    const hasLabels = old?.hasLabels ?? false;
    const require = (holds: boolean, code: string) => holds || this.#refusals.push(code);
    if (op === 'get') {
      require(!this.stepsOf(key).some(isPatch), 'invalid_parameter');
      [this.read, this.#readKey] = [old?.value, key];
    } else if (op === 'check')
      require((this.before[key] !== undefined) === (step.if === 'exists'), 'precondition_failed');
    else if (op === 'delete') this.items[key] = undefined;
    else if (op === 'increment') {
      const sum = Number(old?.value ?? 0) + Number(value);
      require(typeof old?.value !== 'object', 'wrong_type');
      require(sum <= (step.max ?? sum), 'out_of_range');
      this.items[key] = { value: sum, ttl, hasLabels };
    } else if (op === 'patch') {
      const fields = (old?.value ?? {}) as { n?: number };
      require(!step.schema || step.ttl === undefined || step.keepTtl === true, 'invalid_parameter');
      require(!step.schema || this.before[key] !== undefined, 'precondition_failed');
      require(typeof fields === 'object', 'wrong_type');
      this.items[key] = { value: { ...fields, field: value, n: (fields.n ?? 0) + 1 }, ttl, hasLabels };
    } else {
      require(op === 'set' || old === undefined, 'precondition_failed');
      this.#isRepeat ||= op === 'create' && old !== undefined;
      // A set after a get is an update.
      this.items[key] = {
        value,
        ttl,
        hasLabels: hasLabels && this.stepsOf(key).some((each) => each.op === 'get'),
      };
    }
    this.#done.push(step);
  }

  /** `old` is undefined for a key without a value. */
  #ttlAfter(old: number | undefined, step: Step): number {
    const keeps = step.keepTtl || isPatch(step) || (step.ttl === undefined && this.#isRead(step.key));
    if (old === undefined || !keeps) return step.ttl ?? this.#bucketTtl;
    return old || (step.keepTtl && step.ttl) || 0;
  }

  /** A get counts for the steps after it, and a check that the key is absent for all. */
  #isRead(key: string): boolean {
    const isAbsent = this.steps.some((step) => step.key === key && step.if === 'absent');
    return isAbsent || this.stepsOf(key).some(({ op }) => op === 'get');
  }

  /** An operation is a patch or is none. */
  #fitsNoOperation(key: string): boolean {
    const writes = this.stepsOf(key).filter(isWrite);
    return writes.some(isPatch) && !writes.every(isPatch);
  }
}

const KEYS = 12;
const STEPS = 48;
/** It has the fields of a stored record, and an integer where that has `2.0`. */
const LOOKALIKE = { id: 1, rate: 2, n: 0 };

/** Draws a state and steps. Unless they `mayFail`, it leaves out each step that would make the transaction fail. */
export function drawCase(random: Prng, bucketTtl: number, isTransact: boolean, mayFail: boolean): Model {
  const pick = <T>(...choices: T[]): T => choices[random.u32() % choices.length] as T;
  const keys = Array.from({ length: KEYS }, (_, at) => `k${at}`);
  const before: Items = {};
  for (const [at, key] of keys.entries()) {
    const record = { id: `#${10 + at}34567890123456789`, rate: '#2.0', n: at };
    const item = { value: pick<Value>(at, record, record), ttl: pick(0, 5000), hasLabels: true };
    before[key] = pick(item, item, undefined);
  }
  // A failing step that is its key's only one reaches the cluster, which must then choose among several refusals.
  const failsOften = mayFail && random.next() < 0.4;
  let model = new Model(before, bucketTtl);
  for (let count = 0; count < STEPS; count++) {
    const key = pick(...keys);
    const op = pick<Step['op']>('set', 'set', 'create', 'delete', 'increment', 'patch', 'get', 'check');
    const hasId = typeof model.read === 'object' && 'id' in model.read;
    const copy = hasId && op !== 'increment' ? pick(undefined, 'whole', 'nested', 'id') : undefined;
    const step = {
      op,
      key,
      ...(op === 'check' && { if: pick('exists', 'absent') }),
      ...(op === 'increment' && { max: pick(undefined, 20, 5) }),
      ...(op === 'patch' && { schema: pick(undefined, true) }),
      ...(!['get', 'check', 'delete'].includes(op) && {
        value: op === 'increment' ? count % 9 : { n: count, unrelated: LOOKALIKE },
        copy,
        ttl: pick(undefined, undefined, 0, 1000, 3000),
        keepTtl: pick(true, undefined),
      }),
    } as Step;
    // An entry shows what is stored, and not the steps so far.
    if (op === 'get' && !isTransact && model.stepsOf(key).some(isWrite)) continue;
    const next = new Model(before, bucketTtl, [...model.steps, step]);
    if (next.refusals.length === model.refusals.length) model = next;
    else if (failsOften) {
      if (op === 'check' || step.schema || model.stepsOf(key).length > 0) continue;
      model = next;
      keys.splice(keys.indexOf(key), 1);
      if (keys.length === 0) break;
    } else if (mayFail && random.next() < 0.2) return next;
  }
  return model;
}
