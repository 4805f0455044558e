import { must } from '@circlet/shared/assert.ts';
import type { ChangeAsk } from '@circlet/shared/protocol/change.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import type { Match, Tap, TapAction } from './tap.ts';

type ChangeResponseMessage = MessageOf<'changeResponse'>;

const RESPONSE_MS_MAX = 5_000;
const RETRY_MS = 200;

/**
 * Changes the topology and discards hints by sending storage nodes the requests that a coordinator sends for
 * an operator.
 */
export class Operator {
  private readonly world: OperatorWorld;
  private lastId = 0;

  constructor(world: OperatorWorld) {
    this.world = world;
  }

  /**
   * Plans the change on `node`, commits it, and runs the world until the change is chosen or refused. Returns
   * the reason for a refusal, or undefined on success.
   */
  change(
    node: string,
    change: Pick<ChangeAsk, 'verb' | 'names'> & { readonly weight?: number },
  ): string | undefined {
    const planned = this.awaitChangeResponse(node, { weight: 0, ...change, commits: undefined });
    if (planned.status !== 'planned') return planned.reason;
    for (;;) {
      const response = this.awaitChangeResponse(node, { weight: 0, ...change, commits: planned.digest });
      if (response.status === 'chosen') return undefined;
      if (response.status === 'refused') return response.reason;
      this.world.run(RETRY_MS);
    }
  }

  /** Sends a change request without waiting. `onResponse` is never called if the node is down. */
  ask(node: string, ask: Omit<ChangeAsk, 'id'>, onResponse: (answer: ChangeResponseMessage) => void): void {
    this.send(node, { kind: 'changeRequest', id: ++this.lastId, ...ask }, 'changeResponse', onResponse);
  }

  /**
   * Previews the hints that `holder` has for `target`. Given the id of a preview, discards one slice of them.
   */
  discardHints(holder: string, target: string, look?: number): MessageOf<'discardResponse'> {
    const message = { kind: 'discardRequest' as const, id: ++this.lastId, target, look };
    return this.answer(holder, (onResponse) => this.send(holder, message, 'discardResponse', onResponse));
  }

  private awaitChangeResponse(node: string, ask: Omit<ChangeAsk, 'id'>): ChangeResponseMessage {
    return this.answer(node, (onResponse) => this.ask(node, ask, onResponse));
  }

  private answer<T>(node: string, ask: (onResponse: (answer: T) => void) => void): T {
    let answer: T | undefined;
    ask((told) => {
      answer = told;
    });
    if (this.world.until(() => answer !== undefined, RESPONSE_MS_MAX) === undefined)
      throw new Error(`${node} did not respond`);
    return must(answer, 'a response has arrived');
  }

  private send<K extends 'changeResponse' | 'discardResponse'>(
    node: string,
    request: MessageOf<'changeRequest'> | MessageOf<'discardRequest'>,
    kind: K,
    onResponse: (answer: MessageOf<K>) => void,
  ): void {
    if (!this.world.tellAsCoordinator(node, request)) return;
    const isResponse = (message: Message): message is Message & MessageOf<K> =>
      message.kind === kind && 'id' in message && message.id === request.id;
    const tap = this.world.tap(
      {
        from: node,
        kind,
        where: (message) => {
          if (!isResponse(message)) return false;
          tap.stop();
          onResponse(message);
          return true;
        },
      },
      'watch',
    );
  }
}
