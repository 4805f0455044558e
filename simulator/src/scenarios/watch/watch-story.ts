import { asOf } from '@circlet/shared/causality/expiry.ts';
import { liveSiblings } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { WorldOptions } from '../../world/world-options.ts';
import { keyNamed, Story, valueOf } from '../story.ts';
import { type WatchedRange, Watcher } from '../watcher.ts';

export const BUCKET: WatchedRange = { key: keyNamed(''), isPrefix: true };
const CATCH_UP_MS_MAX = 30_000;

/** The fixture of the scenarios about watches of ordinary keys. */
export class WatchStory extends Story {
  constructor(options: Partial<WorldOptions> = {}) {
    super({ seed: 1, storage: 3, ...options });
  }

  /** Returns a watcher that has caught up. */
  watch(via: string, range = BUCKET): Watcher {
    const watcher = new Watcher(this, range).connect(via);
    this.untilCurrent(watcher);
    return watcher;
  }

  untilCurrent(watcher: Watcher): void {
    if (this.world.until(() => watcher.isCurrent, CATCH_UP_MS_MAX) === undefined)
      throw new Error('the watcher did not catch up');
  }

  /** Replaces the key's values through coordinator q, or deletes them. */
  set(name: string, value: string | undefined): void {
    const key = keyNamed(name);
    const { context } = this.found(this.get('q', { key }));
    this.written(
      value === undefined ? this.remove('q', { key, context }) : this.put('q', value, { key, context }),
    );
  }

  /** Returns the live values in the watcher's copy, by key. */
  copyOf({ copy }: Watcher): Record<string, string> {
    const entries = Array.from(copy, ([key, result]) => {
      const siblings = result.kind === 'read' ? liveSiblings(asOf(result.read.state, this.wallMs)) : [];
      return [key.slice(latin1(BUCKET.key).length), siblings.map((each) => valueOf(each)).join()] as const;
    });
    return Object.fromEntries(entries.filter(([, values]) => values !== ''));
  }
}
