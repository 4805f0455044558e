import { must } from '@circlet/shared/assert.ts';
import type {
  ChangeRequestMessage,
  ReplicasRequestMessage,
} from '@circlet/shared/protocol/operator-node/change-request.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import type { Match, Tap, TapAction } from './tap.ts';

type ChangeResponseMessage = MessageOf<'changeResponse'>;
type MemberChange = Pick<ChangeRequestMessage, 'names' | 'weight'> & {
  readonly verb: ChangeRequestMessage['verb'] | 'remove';
};
type Change = MemberChange | Pick<ReplicasRequestMessage, 'replicas'>;
type ChangeRequest = Change & Pick<ChangeRequestMessage, 'commits'>;
type Request =
  | MessageOf<'changeRequest'>
  | MessageOf<'replicasRequest'>
  | MessageOf<'removeRequest'>
  | MessageOf<'discardRequest'>;

const RESPONSE_MS_MAX = 5_000;
const RETRY_MS = 200;

/** The part of the world that the operator uses. */
interface OperatorWorld {
  run(ms: number): void;
  until(holds: () => boolean, maxMs: number): number | undefined;
  tap(match: Match, action: TapAction): Tap;
  sendAsCoordinator(node: string, message: Message): boolean;
}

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
    change: Pick<MemberChange, 'verb' | 'names'> & { readonly weight?: number },
  ): string | undefined {
    return this.planAndCommit(node, { weight: 0, ...change });
  }

  /** Changes N in the same way. */
  resize(node: string, replicas: number): string | undefined {
    return this.planAndCommit(node, { replicas });
  }

  private planAndCommit(node: string, change: Change): string | undefined {
    const planned = this.awaitChangeResponse(node, { ...change, commits: undefined });
    if (planned.status !== 'planned') return planned.reason;
    for (;;) {
      const response = this.awaitChangeResponse(node, { ...change, commits: planned.digest });
      if (response.status === 'chosen') return undefined;
      if (response.status === 'refused') return response.reason;
      this.world.run(RETRY_MS);
    }
  }

  /** Sends a change request without waiting. `onResponse` is never called if the node is down. */
  sendChange(
    node: string,
    request: ChangeRequest,
    onResponse: (response: ChangeResponseMessage) => void,
  ): void {
    const id = ++this.lastId;
    const send = (message: Request) => this.send(node, message, 'changeResponse', onResponse);
    if ('replicas' in request) send({ kind: 'replicasRequest', id, ...request });
    else if (request.verb === 'remove')
      send({ kind: 'removeRequest', id, names: request.names, commits: request.commits });
    else send({ kind: 'changeRequest', id, ...request, verb: request.verb });
  }

  private awaitChangeResponse(node: string, request: ChangeRequest): ChangeResponseMessage {
    return this.awaitResponse(node, (onResponse) => this.sendChange(node, request, onResponse));
  }

  private awaitResponse<T>(node: string, send: (onResponse: (response: T) => void) => void): T {
    let response: T | undefined;
    send((received) => {
      response = received;
    });
    if (this.world.until(() => response !== undefined, RESPONSE_MS_MAX) === undefined)
      throw new Error(`${node} did not respond`);
    return must(response, 'a response has arrived');
  }

  private send<K extends 'changeResponse' | 'discardResponse'>(
    node: string,
    request: Request,
    kind: K,
    onResponse: (response: MessageOf<K>) => void,
  ): void {
    if (!this.world.sendAsCoordinator(node, request)) return;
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
