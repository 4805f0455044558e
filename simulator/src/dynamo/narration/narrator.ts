import { must } from '@circlet/shared/assert.ts';
import type { Context } from '@circlet/shared/causality/context.ts';
import type { MessageKind } from '@circlet/shared/protocol/message.ts';
import { stateOf } from '@circlet/storage/core/store/row.ts';
import { type Found, keyNamed, type RequestOptions, Story } from '../../scenarios/story.ts';
import type { ClientCall } from '../../world/call.ts';
import type { Frame } from '../../world/tap.ts';
import type { WorldOptions } from '../../world/world-options.ts';
import type { Stage } from '../scenario.ts';
import { Wording } from './wording.ts';

export const WRITES: readonly MessageKind[] = ['lead', 'leadReply', 'merge', 'mergeReply'];

/** Runs a cluster with one coordinator and the key "cart", and prints its messages as they arrive. */
export class Narrator {
  readonly story: Story;
  readonly wording: Wording;
  /** The key's owners, its fallbacks, and then the nodes that have not joined. */
  readonly nodes: readonly string[];
  private readonly stage: Stage;
  private shown: readonly MessageKind[] = [];
  /** The messages of this paragraph. Timing decides how often a node repeats one, so each is printed once. */
  private readonly printed = new Set<string>();

  constructor(stage: Stage, options: Omit<WorldOptions, 'seed'>) {
    this.stage = stage;
    this.story = new Story({ ...options, seed: stage.seed, coordinators: 1 }, 'cart');
    const { world, owners, fallbacks } = this.story;
    this.nodes = [...new Set([...owners, ...fallbacks, ...world.storage])];
    this.wording = new Wording(this.nodes);
    // Each node is a little further away than the one before, so chance never decides which reply comes first.
    world.bus.hopMs = () => 0.5;
    world.bus.distanceMs = (from, to) => 0.15 * Math.max(this.nodes.indexOf(from), this.nodes.indexOf(to));
    const { onDelivery } = world.bus;
    world.bus.onDelivery = (frame) => {
      this.printFrame(frame);
      onDelivery(frame);
    };
    this.story.settle();
  }

  /** Begins a paragraph, which shows the messages of these kinds. */
  say(sentence: string, shown: readonly MessageKind[] = []): void {
    this.stage.print(`\n${sentence}`);
    this.shown = shown;
    this.printed.clear();
  }

  note(text: string): void {
    this.stage.print(`  ${text}`.trimEnd());
  }

  arrow(from: string, to: string, kind: string, text: string): void {
    const route = `${this.wording.name(from)} -> ${this.wording.name(to)}`;
    const line = `${route.padEnd(23)}${kind.padEnd(13)}${text}`;
    if (!this.printed.has(line)) this.note(line);
    this.printed.add(line);
  }

  /** Writes the key. The result has a context if the write succeeded. */
  put(value: string, options: RequestOptions = {}): { context: Context | undefined; seconds: number } {
    const call = this.story.put('p', value, { ...options, onResponse: (done) => this.printResponse(done) });
    const response = this.story.response(call);
    this.story.settle();
    return { context: response.kind === 'written' ? response.context : undefined, seconds: secondsOf(call) };
  }

  get(options: RequestOptions = {}): Found {
    const call = this.story.get('p', { ...options, onResponse: (done) => this.printResponse(done) });
    const found = this.story.found(call);
    this.story.settle();
    return found;
  }

  /** Stores this many other keys on all their owners. */
  fill(keys: number): void {
    const { story } = this;
    const calls: ClientCall[] = [];
    for (let i = 1; i <= keys; i++) {
      calls.push(story.put('p', 'other', { key: keyNamed(`other ${i}`), w: 3 }));
      if (i % 25 === 0 || i === keys) for (const call of calls.splice(0)) story.written(call);
    }
  }

  /** Prints what each node's disk has of the key. */
  showDisks(): void {
    const { story, wording } = this;
    for (const node of this.nodes) {
      const row = story.row(node) ?? story.row(node, 'hints');
      const content =
        row === undefined ? 'nothing' : wording.state(stateOf(row)) + wording.hint(row.hintSlots);
      this.note(`${wording.name(node)} ${story.world.isRunning(node) ? '' : 'is down, and '}has ${content}`);
    }
  }

  private printFrame(frame: Frame): void {
    if (!frame.carries(this.shown)) return;
    for (const message of frame.messages.filter(({ kind }) => this.shown.includes(kind)))
      this.arrow(frame.from, frame.to, message.kind, this.wording.message(message));
  }

  private printResponse(call: ClientCall): void {
    const seconds = secondsOf(call);
    if (seconds > 0) this.note(`(the coordinator waits for ${seconds} s)`);
    this.arrow('p', 'client', 'response', this.wording.response(must(call.response, 'the call has ended')));
  }
}

/** Rounds to half seconds, so that a story shows the waits and not the latencies. */
function secondsOf({ tookMs }: ClientCall): number {
  return Math.round(tookMs / 500) / 2;
}
