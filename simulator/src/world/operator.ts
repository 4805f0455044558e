import { must } from '@circlet/shared/assert.ts';
import type { ChangeAsk } from '@circlet/shared/protocol/change.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import type { World } from './world.ts';

type Told = MessageOf<'changeResponse'>;

const ANSWER_MS_MAX = 5_000;
const ASKED_AGAIN_MS = 200;

/** Who wants other members, or hints given up: asks storage pods what coordinators ask for operators. */
export class Operator {
  private readonly world: World;
  private lastId = 0;

  constructor(world: World) {
    this.world = world;
  }

  /**
   * Has `node` say what would come of the change, and has it chosen. Runs until it is, or is refused: the reason, undefined
   * when there is none.
   */
  change(
    node: string,
    change: Pick<ChangeAsk, 'verb' | 'names'> & { readonly weight?: number },
  ): string | undefined {
    const planned = this.answerTo(node, { weight: 0, ...change, commits: undefined });
    if (planned.status !== 'planned') return planned.reason;
    for (;;) {
      const told = this.answerTo(node, { weight: 0, ...change, commits: planned.digest });
      if (told.status === 'chosen') return undefined;
      if (told.status === 'refused') return told.reason;
      this.world.run(ASKED_AGAIN_MS);
    }
  }

  /** Nothing comes of it when the pod is down. */
  ask(node: string, ask: Omit<ChangeAsk, 'id'>, told: (answer: Told) => void): void {
    this.send(node, { kind: 'changeRequest', id: ++this.lastId, ...ask }, 'changeResponse', told);
  }

  /** What `holder` has for `target`; with the number of that look, it discards some of it. */
  loss(holder: string, target: string, look?: number): MessageOf<'discardResponse'> {
    const message = { kind: 'discardRequest' as const, id: ++this.lastId, target, look };
    return this.answer(holder, (told) => this.send(holder, message, 'discardResponse', told));
  }

  private answerTo(node: string, ask: Omit<ChangeAsk, 'id'>): Told {
    return this.answer(node, (told) => this.ask(node, ask, told));
  }

  private answer<T>(node: string, ask: (told: (answer: T) => void) => void): T {
    let answer: T | undefined;
    ask((told) => {
      answer = told;
    });
    if (this.world.until(() => answer !== undefined, ANSWER_MS_MAX) === undefined)
      throw new Error(`${node} does not answer`);
    return must(answer, 'it was seen');
  }

  private send<K extends 'changeResponse' | 'discardResponse'>(
    node: string,
    question: MessageOf<'changeRequest'> | MessageOf<'discardRequest'>,
    kind: K,
    told: (answer: MessageOf<K>) => void,
  ): void {
    if (!this.world.tellAsCoordinator(node, question)) return;
    const isAnswer = (message: Message): message is Message & MessageOf<K> =>
      message.kind === kind && 'id' in message && message.id === question.id;
    const tap = this.world.tap(
      {
        from: node,
        kind,
        where: (message) => {
          if (!isAnswer(message)) return false;
          tap.stop();
          told(message);
          return true;
        },
      },
      'watch',
    );
  }
}
