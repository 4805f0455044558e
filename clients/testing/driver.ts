import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { afterAll } from 'vitest';

/** One call of a client. Times are in seconds. */
export interface Command {
  /**
   * `add` is an update that adds to a set of numbers, and `rewrite` one that changes nothing. `swap` and `remove`
   * read the key, and then compare and set or delete. `lock` emits its token, and perhaps `lost`, and ends after `unlock`.
   * `turn` releases a lock as soon as it has it, and returns its token. `keep` is an update that returns "unchanged".
   * `follow` is a watch that emits entries and cursors. `transfer` moves an amount from the key `a` to `b` with `transact`,
   * and returns both balances, or fails with `too_poor`. `transact` adds the steps of `commit` in a function of `transact`.
   * `readable` lists the keys whose values it can read, and emits the key and the code of each other one.
   * `nextId` is an update that adds 1 to the integer `id`, and returns the digits that a get then finds.
   */
  readonly op:
    | 'get'
    | 'set'
    | 'delete'
    | 'touch'
    | 'ttl'
    | 'add'
    | 'rewrite'
    | 'increment'
    | 'swap'
    | 'remove'
    | 'keys'
    | 'items'
    | 'readable'
    | 'nextId'
    | 'watch'
    | 'lock'
    | 'unlock'
    | 'turn'
    | 'has'
    | 'entry'
    | 'entries'
    | 'folders'
    | 'getMany'
    | 'setMany'
    | 'deleteMany'
    | 'deleteAll'
    | 'keep'
    | 'take'
    | 'put'
    | 'patch'
    | 'request'
    | 'follow'
    | 'holder'
    | 'watchHolder'
    | 'setLockValue'
    | 'commit'
    | 'transact'
    | 'snapshot'
    | 'transfer'
    | 'close';
  /** Commands with the same name share a client, which the first of them configures. */
  readonly client: string;
  readonly urls: readonly string[];
  readonly token: string;
  readonly ca?: string;
  readonly bucket: string;
  readonly key: string;
  readonly atomic?: boolean;
  readonly merge?: boolean;
  /** The handle reads only objects with a `name`. It is for `patch` and `increment`, also as steps, and for `readable`. */
  readonly schema?: boolean;
  /** Makes JavaScript's `set` a put with `replace`, as the others' always is. */
  readonly replace?: boolean;
  readonly value?: unknown;
  readonly ttl?: number;
  readonly deadline?: number;
  readonly max?: number;
  readonly wait?: number;
  readonly range?: {
    key?: string;
    prefix?: string;
    start?: string;
    end?: string;
    reverse?: boolean;
    limit?: number;
  };
  /** `exists`, `absent`, an ETag or a revision. */
  readonly if?: string;
  readonly keepTtl?: boolean;
  readonly contentType?: string;
  readonly meta?: Record<string, string>;
  readonly idempotencyKey?: string;
  readonly quorum?: { r?: 'all'; w?: 'all'; pr?: 'one'; pw?: 'one'; sloppy?: boolean };
  readonly keys?: readonly string[];
  readonly cursor?: string;
  readonly method?: 'GET' | 'PUT';
  readonly path?: string;
  readonly steps?: readonly Step[];
}

/**
 * A step of `commit`. `checkLock` checks the token in `if`, or else the client's lock. Outside `transact`, `get`
 * reads an entry and checks it. `patch` sets the field `field`, and increments the field `n`.
 */
export interface Step extends Pick<Command, 'key' | 'value' | 'if' | 'ttl' | 'keepTtl' | 'max' | 'schema'> {
  readonly op: 'check' | 'checkLock' | 'create' | 'set' | 'delete' | 'increment' | 'patch' | 'get';
  readonly bucket?: string;
  /** Takes the value from the last `get`: all of it, all of it as the field `inner`, or its field `id` as `ref`. */
  readonly copy?: 'whole' | 'nested' | 'id';
}

/** A `result` or an `error` ends the command. */
export interface Reply {
  readonly event?: unknown;
  readonly current?: boolean;
  readonly result?: unknown;
  readonly error?: {
    readonly code?: string;
    readonly unknown?: boolean;
    readonly message: string;
    readonly key?: string;
    readonly holder?: unknown;
  };
}

export type Driver<C = Command> = (command: C, onReply: (reply: Reply) => void) => void;

/** A program that reads commands and writes replies as lines of JSON, and runs the commands concurrently. */
export function programDriver<C = Command>(program: string, ...args: readonly string[]): Driver<C> {
  const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  afterAll(() => void child.kill());
  const listeners: ((reply: Reply) => void)[] = [];
  createInterface(child.stdout).on('line', (line) => {
    const reply: Reply & { id: number } = JSON.parse(line);
    listeners[reply.id]?.(reply);
  });
  child.on('close', () => {
    for (const listener of listeners) listener({ error: { message: 'the driver has ended' } });
  });
  return (command, onReply) => {
    child.stdin.write(`${JSON.stringify({ id: listeners.push(onReply) - 1, ...command })}\n`);
  };
}

export interface Running {
  readonly events: unknown[];
  current: boolean;
  readonly done: Promise<unknown>;
}

export function start(driver: Driver, command: Command): Running {
  const { promise, resolve, reject } = Promise.withResolvers<unknown>();
  const running: Running = { events: [], current: false, done: promise };
  // A scenario may look at a failure later.
  void Promise.allSettled([promise]);
  driver(command, ({ event, current, result, error }) => {
    if (event !== undefined) running.events.push(event);
    else if (current !== undefined) running.current = current;
    else if (error === undefined) resolve(result ?? null);
    else reject(Object.assign(new Error(error.message), error));
  });
  return running;
}
