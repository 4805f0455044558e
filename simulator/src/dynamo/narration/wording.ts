import type { CoordinatorResponse } from '@circlet/coordinator/core/responses.ts';
import { decodeBody } from '@circlet/coordinator/core/request/body.ts';
import type { Dot } from '@circlet/shared/causality/dot.ts';
import { hasDot, type History, lastCounter } from '@circlet/shared/causality/history.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import type { Range } from '@circlet/shared/merkle/range.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { valueOf } from '../../scenarios/story.ts';

const LETTERS = 'ABCDEF';

/** Puts the fields of messages into words. Whatever is random, such as a digest or a boot id, gets a stable name. */
export class Wording {
  private readonly nodes: readonly string[];
  private readonly digests: string[] = [];

  /** `nodes` become A, B, C and so on. The key's owners come first, in slot order. */
  constructor(nodes: readonly string[]) {
    this.nodes = nodes;
  }

  name(pod: string): string {
    return pod === 'p' ? 'coordinator' : (LETTERS[this.nodes.indexOf(pod)] ?? pod);
  }

  message(message: Message): string {
    if (message.kind === 'lead') {
      const value = new TextDecoder().decode(decodeBody(message.body).value);
      return `"${value}"${this.context(message.context.history)}${this.hint(message.hintSlots)}`;
    }
    if (message.kind === 'leadReply') return `stored as ${this.dots(message.dots)}`;
    if (message.kind === 'merge') return this.encoded(message) + this.hint(message.hintSlots);
    if (message.kind === 'mergeReply') return 'stored';
    if (message.kind === 'read') return `send your ${message.want}`;
    if (message.kind === 'readReply')
      return (message.content === 'state' ? `${this.encoded(message)}, ` : '') + this.digest(message);
    if (message.kind === 'hintOffer') return `I have ${count(message.keys, 'key')} for you`;
    if (message.kind === 'hintPull') return 'send a page';
    if (message.kind === 'hintPage')
      return message.entries.map((entry) => `${this.encoded(entry)}, ${this.digest(entry)}`).join('; ');
    if (message.kind === 'hintAck')
      return `stored ${message.entries.map((entry) => this.digest(entry)).join(', ')}`;
    if (message.kind === 'treeRoots') return `the root hash of ${count(message.roots.length, 'vnode')}`;
    if (message.kind === 'treeNodes')
      return `the hashes of the ${message.hashes.length} parts of ${rangeName(message)}`;
    if (message.kind === 'treeRows')
      return `the hashes of ${count(message.rows.length, 'key')} in ${rangeName(message)}`;
    if (message.kind === 'rowsRequest') return `send ${count(message.prefixes.length, 'key')}`;
    if (message.kind === 'rowsResponse')
      return message.entries.map((entry) => this.encoded(entry)).join('; ');
    throw new Error(`no story has words for ${message.kind}`);
  }

  response(response: CoordinatorResponse): string {
    if (response.kind === 'read')
      return this.state(response.read.state) + this.context(response.read.context.history);
    if (response.kind !== 'failed') return response.kind;
    const { failure } = response;
    return 'outcome' in failure ? `${failure.code}, outcome ${failure.outcome}` : failure.code;
  }

  state({ siblings }: KeyState): string {
    return siblings
      .map((sibling) => `"${valueOf(sibling)}" (${this.dots(sibling.dots)})`)
      .toSorted()
      .join(' and ');
  }

  hint(slots: number): string {
    const owners = this.nodes.filter((_, slot) => (slots & (1 << slot)) !== 0);
    return owners.map((owner) => `, as a hint for ${this.name(owner)}`).join('');
  }

  private encoded({ state }: { readonly state: Uint8Array }): string {
    return this.state(decodeState(state));
  }

  private context(history: History): string {
    const seen = history.actors
      .flatMap((actor) =>
        Array.from({ length: lastCounter(history, actor) }, (_, i) => ({ actor, counter: i + 1 })),
      )
      .filter((dot) => hasDot(history, dot));
    return seen.length === 0 ? '' : `, context {${this.dots(seen)}}`;
  }

  private dots(dots: readonly Dot[]): string {
    return dots
      .map(({ actor, counter }) => `${this.name(actor.slice(0, actor.indexOf('.')))}${counter}`)
      .toSorted()
      .join(' ');
  }

  private digest({ digest }: { readonly digest: string }): string {
    if (!this.digests.includes(digest)) this.digests.push(digest);
    return `digest #${this.digests.indexOf(digest) + 1}`;
  }
}

export function count(amount: number, noun: string): string {
  return `${amount} ${noun}${amount === 1 ? '' : 's'}`;
}

/** A tree divides each range by sixteen, so each level adds one hexadecimal digit. */
function rangeName({ level, index }: Range): string {
  return level === 0 ? 'the vnode' : `range ${index.toString(16).padStart(level, '0')}`;
}
