import { usedMarker } from '@circlet/shared/causality/used-ids.ts';
import type { WriteOfKind, Quorum } from '../client.ts';
import type { ClientResponse } from '../responses.ts';
import { Failed, type Flow } from '../flow/flow.ts';
import { beforeOverwrite } from '../request/quorum.ts';
import type { WriteRun } from '../request/run.ts';
import { sharedId, withKeptTtl } from './keep-ttl.ts';
import { readToOverwrite } from './read-to-overwrite.ts';

/** A put with `replace=1`, which writes over whatever it reads (rule 43). */
export function* replace(run: WriteRun, writeKind: WriteOfKind<'replace'>): Flow<ClientResponse> {
  const { write } = run.request;
  const read = yield* readToOverwrite(run, quorumOf(run, writeKind.isRetry));
  const marker = writeKind.marker && {
    ...writeKind.marker,
    writeId: sharedId(run, writeKind.marker.writeId, read),
  };
  // Without an epoch, even a fallback may lead with a truncated context, and no lead takes the marker for pruned.
  const context = { ...read.context, epoch: undefined, marker };
  const used = usedMarker(read.state, context);
  if (used === 'replayed') return yield* run.write(write, context, read);
  if (used !== undefined) throw new Failed({ code: used });
  return yield* run.write(withKeptTtl(run, write, read), context);
}

function quorumOf({ env, request }: WriteRun, isRetry: boolean): Quorum {
  const majority = beforeOverwrite(request.quorum, env.replicas());
  // The first attempt may be on its lead alone. Unless the retry finds it, it outlives the writes that follow.
  return isRetry ? { ...majority, r: env.replicas(), levels: { ...majority.levels, r: 'all' } } : majority;
}
