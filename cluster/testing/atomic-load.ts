import type { Answer, Operation } from '../../simulator/src/checks/atomic/history.ts';
import { whyNotLinearizable } from '../../simulator/src/checks/atomic/linearizability.ts';
import type { Command } from '../../simulator/src/checks/atomic/model.ts';
import { type AtomicCall, type AtomicReply, send } from './atomic-http.ts';

const KEYS = 8;
const WORKERS = 4;
const INCREMENT: Command = { kind: 'patch', edits: [{ op: 'increment', path: [], by: 1 }] };

/**
 * A background load of gets, increments, puts and deletes on a few atomic keys. It never retries, and records each
 * key's history for the simulator's checker of linearizability.
 */
export class AtomicLoad {
  sent = 0;
  readonly failed: string[] = [];
  /** The operations on each `bucket/key`. */
  readonly histories = new Map(Array.from({ length: KEYS }, (_, i) => [`load/a${i}`, [] as Operation[]]));
  private readonly urls: readonly string[];
  private readonly workers: readonly Promise<void>[];
  private isOver = false;
  private tick = 0;

  /** Base URLs of coordinators. */
  constructor(urls: readonly string[]) {
    this.urls = urls;
    this.workers = Array.from({ length: WORKERS }, (_, i) => this.work(i));
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await Promise.all(this.workers);
  }

  /**
   * Reads every key once more, and returns why the histories that are not linearizable are not. The verdict holds
   * only if no request has failed, because the checker cannot see on a disk what such a write did.
   */
  async violations(): Promise<readonly string[]> {
    for (const key of this.histories.keys()) await this.perform(key, undefined);
    return [...this.histories].flatMap(([key, operations]) => {
      markCreations(operations);
      const why = whyNotLinearizable({ operations, versions: [], rounds: [] });
      return why === undefined ? [] : `${key}: ${why}`;
    });
  }

  private async work(worker: number): Promise<void> {
    for (let n = worker; !this.isOver; n++) {
      const put: Command = { kind: 'put', value: 1000 * this.sent };
      // Seven kinds, so that each key gets all of them.
      const commands = [
        INCREMENT,
        undefined,
        put,
        INCREMENT,
        undefined,
        { kind: 'delete' } as const,
        undefined,
      ];
      await this.perform(`load/a${n % KEYS}`, commands[n % commands.length]);
    }
  }

  private async perform(key: string, command: Command | undefined): Promise<void> {
    const name = `request ${++this.sent}`;
    const call = callOf(key, command);
    const began = { tick: ++this.tick, wallMs: Date.now() };
    const reply = await send(this.urls[this.sent % this.urls.length] ?? '', call);
    const answer = answerOf(command, reply);
    if (answer.kind === 'unknown') this.failed.push(`${call.method} ${key} ${reply.status} ${reply.text}`);
    const attempts = [{ ...began, response: { tick: ++this.tick, answer } }];
    this.histories.get(key)?.push({ name, command, attempts });
  }
}

/** HTTP does not say whether a put or patch created its key. It did if it follows a delete by revision, or nothing. */
function markCreations(operations: readonly Operation[]): void {
  const changes = operations
    .flatMap(({ command, attempts: [attempt] }) => {
      const response = attempt?.response;
      if (response?.answer.kind !== 'written') return [];
      const isDelete = command?.kind === 'delete';
      return isDelete && !response.answer.existed ? [] : { isDelete, answer: response.answer };
    })
    .toSorted((a, b) => Number(a.answer.revision - b.answer.revision));
  for (const [i, { isDelete, answer }] of changes.entries())
    if (!isDelete) Object.assign(answer, { existed: changes[i - 1]?.isDelete === false });
}

function callOf(key: string, command: Command | undefined): AtomicCall {
  const headers = { 'content-type': 'application/json' };
  if (command?.kind === 'put') return { method: 'PUT', key, headers, body: JSON.stringify(command.value) };
  if (command?.kind === 'patch')
    return { method: 'PATCH', key, headers, body: JSON.stringify({ operations: command.edits }) };
  return { method: command === undefined ? 'GET' : 'DELETE', key };
}

function answerOf(command: Command | undefined, reply: AtomicReply): Answer {
  const { status, text, etag, revision, existed = true } = reply;
  if (command === undefined && status === 404) return { kind: 'absent' };
  if (status >= 300) return { kind: 'unknown' };
  if (command === undefined) return { kind: 'found', revision, etag: etag ?? '', content: text };
  const counter = command.kind === 'patch' ? (JSON.parse(text) as { counter: number }).counter : undefined;
  return { kind: 'written', revision, etag: etag ?? undefined, existed, counter };
}
