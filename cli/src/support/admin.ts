import type { Backup, BackupList, ClusterBackup, ClusterBackupList } from '@circlet/shared/api/backups.ts';
import type { ChangePlan, ChangeProgress, ChangeRequest, ChangeStatus } from '@circlet/shared/api/changes.ts';
import type { HintList, HintDiscardStatus, HintPair } from '@circlet/shared/api/hints.ts';
import { CircletError, connect, type RawClient, type RawRequest } from '@circlet/client/index.ts';
import { RETRYABLE_STATUS } from '@circlet/client/problems.ts';
import { jsonOf } from '@circlet/client/responses.ts';
import type { Shape } from '@circlet/client/shape.ts';
import { repeat } from '@circlet/client/transport/retry.ts';
import type { GlobalOptions } from './settings.ts';
import { credentialsFrom } from './token-source.ts';

/** The options of commands that use the admin listener. */
export interface AdminOptions extends GlobalOptions {
  readonly admin: string;
}

export type CommitResult =
  | (ChangeProgress & { readonly status: 'proposed' })
  | (ChangeProgress & { readonly status: 'chosen'; readonly epoch: number });

export type DiscardPreview = HintDiscardStatus & { readonly oldestAgeMs: number };

/**
 * A coordinator waits up to 10 s for the members, and does so twice for a cancel. The client adds two seconds
 * to this.
 */
const TIMEOUT_MS = 23_000;

/** NATS restarts within this time, and the nodes find it again. */
const RECONNECT_MS_MAX = 10_000;
/** Nodes wait only 2.5 s for each other's backups, so each must be asked soon after it is back. */
const RECONNECT_POLL_MS = 200;

const TRANSFERS: Shape = [{ 'from?': 'string', to: 'string', vnodes: 'number', 'bytes?': 'number' }];
const REPLICAS_CHANGE: Shape = { from: 'number', to: 'number' };
const PLAN: Shape = {
  digest: 'string',
  epoch: 'number',
  transfers: TRANSFERS,
  givenUp: [{ node: 'string' }],
  'warnings?': ['string'],
  'replicasChange?': REPLICAS_CHANGE,
  'disk?': [
    {
      node: 'string',
      'bytes?': 'number',
      'peakBytes?': 'number',
      'afterBytes?': 'number',
      'freeBytes?': 'number',
    },
  ],
  waitsFor: ['string'],
};
const PROGRESS: Shape = { status: 'string', digest: 'string', 'epoch?': 'number' };
const MOVE: Shape = {
  epoch: 'number',
  waitsFor: ['string'],
  'replicasChange?': REPLICAS_CHANGE,
  full: ['string'],
  'advice?': ['string'],
  later: 'number',
  nodes: [{ name: 'string' }],
};
const HINTS: Shape = {
  hints: [{ holder: 'string', target: 'string', keys: 'number', bytes: 'number', oldestAgeMs: 'number' }],
  omitted: 'number',
  unheard: ['string'],
};
const DISCARD = { status: 'string', look: 'number', keys: 'number', bytes: 'number' } as const;
const BACKUP: Shape = { name: 'string', status: 'string', copied: 'number', of: 'number' };
const CLUSTER_BACKUP: Shape = { name: 'string', nodes: 'number', missing: ['string'], bytes: 'number' };

/**
 * A typed client for one coordinator's admin listener. A commit identifies its plan by digest, so every call
 * may be repeated.
 */
export class AdminClient {
  readonly #raw: RawClient;

  constructor(options: AdminOptions, credentials = credentialsFrom(options)) {
    this.#raw = connect({
      url: options.admin,
      ...credentials,
      timeoutMs: TIMEOUT_MS,
      retry: false,
    }).raw;
  }

  async plan(change: ChangeRequest): Promise<ChangePlan> {
    return await this.#call('POST', '/v1/changes', PLAN, change);
  }

  /** Commits a planned change. `losesData` accepts the loss of writes that only the plan's `givenUp` have. */
  async commit(change: ChangeRequest, digest: string, losesData = false): Promise<CommitResult> {
    const body = losesData ? { ...change, loseData: true } : change;
    const path = `/v1/changes/${encodeURIComponent(digest)}`;
    return withStatus(await this.#call<CommitResult>('POST', path, PROGRESS, body), 'proposed', 'chosen');
  }

  async cancel(): Promise<CommitResult> {
    return withStatus(
      await this.#call<CommitResult>('DELETE', '/v1/changes', PROGRESS),
      'proposed',
      'chosen',
    );
  }

  async move(): Promise<ChangeStatus> {
    return await this.#call('GET', '/v1/changes', MOVE);
  }

  async hints(): Promise<HintList> {
    return await this.#call('GET', '/v1/hints', HINTS);
  }

  /** Previews what would be lost if the holder discarded its hints for the target. */
  async previewDiscard(pair: HintPair): Promise<DiscardPreview> {
    return await this.#call('POST', '/v1/hints/losses', { ...DISCARD, oldestAgeMs: 'number' }, pair);
  }

  /** Discards a part of the previewed hints. Repeat it until the status is `lost`. */
  async discard(pair: HintPair, previewId: number): Promise<HintDiscardStatus> {
    return withStatus(
      await this.#call<HintDiscardStatus>('POST', `/v1/hints/losses/${previewId}`, DISCARD, pair),
      'losing',
      'lost',
    );
  }

  async backups(): Promise<readonly Backup[]> {
    return (await this.#call<BackupList>('GET', '/v1/backups', { nodes: [BACKUP] })).nodes;
  }

  async clusterBackups(): Promise<readonly ClusterBackup[]> {
    const list = (): Promise<ClusterBackupList> =>
      this.#call('GET', '/v1/cluster-backups', { backups: [CLUSTER_BACKUP] });
    return (await throughBusOutage(list)).backups;
  }

  /** Starts a backup on the node, unless one is running, and returns the state before that. {@link backups} shows the result. */
  async backUp(name: string): Promise<Backup> {
    return await throughBusOutage(() =>
      this.#call('POST', `/v1/backups/${encodeURIComponent(name)}`, BACKUP),
    );
  }

  async #call<T>(method: RawRequest['method'], path: string, shape: Shape, body?: unknown): Promise<T> {
    const json =
      body === undefined
        ? {}
        : { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    try {
      return jsonOf(await this.#raw.request({ method, path, ...json }), shape) as T;
    } catch (error) {
      if (!(error instanceof CircletError) || error.problem === undefined) throw error;
      // The client treats a POST as a write, and would mark a 500 as retryable because its outcome is
      // unknown.
      const { code, status = 0, traceId, retryAfterMs, problem } = error;
      const retryable = RETRYABLE_STATUS.has(status);
      throw new CircletError(error.message, { code, status, traceId, retryAfterMs, problem, retryable });
    }
  }
}

/** Repeats a call that is refused because NATS has stalled or is restarting. */
async function throughBusOutage<T>(call: () => Promise<T>): Promise<T> {
  const endsMs = performance.now() + RECONNECT_MS_MAX;
  const delayMs = (): number | undefined => (performance.now() < endsMs ? RECONNECT_POLL_MS : undefined);
  return await repeat(call, delayMs, undefined, ({ problem }) => problem?.reason === 'bus_down');
}

/** Rejects an unknown status, on which a caller that polls for `done` would never stop. */
function withStatus<T extends { readonly status: string }>(response: T, pending: string, done: string): T {
  if (response.status === pending || response.status === done) return response;
  throw new CircletError(`"status" is neither ${pending} nor ${done}`, { code: 'unexpected_response' });
}
