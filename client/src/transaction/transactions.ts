import type { Stored } from '../atomic/atomic-key.ts';
import { type AtomicParts, sources, withKnownOutcome } from '../atomic/handle.ts';
import type { Entry } from '../atomic/types.ts';
import { invalidParameter } from '../errors.ts';
import type { OptionName } from '../option-types.ts';
import { checkedOptions, IDENTITY, REQUEST } from '../options.ts';
import { abortable } from '../transport/abort.ts';
import { withDeadline } from '../transport/deadline.ts';
import type { RequestOptions } from '../types.ts';
import type { Handles, Target } from './handles.ts';
import { Plan } from './plan.ts';
import { commit, readSnapshot } from './requests.ts';
import { Steps } from './steps.ts';
import { transact } from './transact.ts';
import { Turns } from './turns.ts';
import type { CommitOptions, Committed, Snapshot, SnapshotKey, Transactions } from './types.ts';

/** A call covers several handles, so its time limits come from the client. */
export function transactions(client: AtomicParts, handles: Handles, defaults: RequestOptions): Transactions {
  const shared = { client, handles, turns: new Turns() };
  const call = async <O extends RequestOptions, R>(
    name: string,
    given: O | undefined,
    names: readonly OptionName[],
    run: (options: O) => Promise<R>,
  ): Promise<R> => {
    const own = checkedOptions(name, given, [...names, ...REQUEST]);
    const { timeoutMs = defaults.timeoutMs, deadlineMs = defaults.deadlineMs } = own;
    return await withDeadline({ ...own, timeoutMs, deadlineMs }, run);
  };

  return {
    transaction(unexpected?: never) {
      if (unexpected !== undefined)
        throw invalidParameter('transaction() takes no argument. To run a function, use transact().');
      const plan = new Plan();
      const commitPlan = (given?: CommitOptions): Promise<Committed> => {
        plan.close();
        return withKnownOutcome(() =>
          call('commit()', given, IDENTITY, (options) => commit(client, plan.operations(), options)),
        );
      };
      return Object.assign(new Steps(handles, plan), { commit: commitPlan });
    },

    transact: (work, given) =>
      withKnownOutcome(() =>
        call('transact()', given, ['attempts'], (options) => transact(shared, work, options)),
      ),

    snapshot: <Keys extends readonly SnapshotKey[]>(keys: Keys, given?: RequestOptions) =>
      call('snapshot()', given, [], async (options) => {
        const targets = targetsOf(handles, keys);
        const found = await readSnapshot(client.http, targets, options);
        const entries = Promise.all(targets.map((target, index) => entryOf(target, found[index])));
        return (await abortable(entries, options.signal)) as Snapshot<Keys>;
      }),
  };
}

function targetsOf(handles: Handles, keys: readonly SnapshotKey[]): readonly Target[] {
  if (!Array.isArray(keys) || !keys.every(Array.isArray))
    throw invalidParameter("snapshot() takes a list of pairs, such as [[users, '17'], [logins, 'ada']].");
  return keys.map(([bucket, key]) => handles.target(bucket, key));
}

async function entryOf(target: Target, stored: Stored | undefined): Promise<Entry<unknown> | undefined> {
  if (stored === undefined) return undefined;
  const { etag, revision, ttlSeconds, expiresAt, traceId } = stored;
  const value = await target.codec.decode(stored.value, { ...target, traceId });
  const entry = { etag, revision, value, ttlSeconds, expiresAt };
  sources.set(entry, stored);
  return entry;
}
