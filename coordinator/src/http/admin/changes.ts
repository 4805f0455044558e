import { missingMajority } from '@circlet/shared/api/change-advice.ts';
import { unevenZones, zoneWithHalf } from '@circlet/shared/api/zones.ts';
import { changeSchema, type ChangePlan, type ChangeProgress } from '@circlet/shared/api/changes.ts';
import { assert, unreachable } from '@circlet/shared/assert.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { lastCopiesWarning } from '@circlet/shared/api/last-copies.ts';
import {
  isRemoved,
  lacksData,
  replicasChangeOf,
  type Topology,
  type TopologyDigest,
} from '@circlet/shared/ring/topology.ts';
import type { TopologyChange, TopologyChangeResponse } from '../../core/admin/operator-requests.ts';
import type { HttpRequest } from '../request.ts';
import { requireClient } from './require-client.ts';
import { ringOf } from '../cluster/cluster.ts';
import { jsonBody } from '../parse/json-body.ts';
import type { AdminPort } from '../../service/port.ts';
import { NOT_READY, type Problem, invalidParameter } from '../../service/problems.ts';
import type { HandlerResult } from '../problem-response.ts';
import { uncachedReply, type Reply } from '../reply.ts';
import { changeStatus, memberAdvice, membersNotAlive } from '../cluster/change-status.ts';
import { missedEpochsOf, nodeStats } from '../cluster/node-stats.ts';
import { diskStats, transferStats } from '../cluster/transfer-stats.ts';
import type { BucketReader } from '../../service/buckets/buckets.ts';
import {
  type Checked,
  checkReceivers,
  checkRemoval,
  checkReplicas,
  checkRoom,
  type Passed,
} from './replicas-checks.ts';

export const CHANGE_BYTES_MAX = 64 * 1024;
const DIGEST_PREFIX = '/v1/changes/';
const CANCEL: TopologyChange = { verb: 'cancel', names: [], weight: 0 };
const OUTDATED =
  'the cluster has changed since this was planned, or the digest is of another change: plan it again';
const WAY_FORWARD = 'Bring a dead node back first, or commit with "loseData": true (--lose-data).';

interface Loss {
  /** A commit needs the operator's consent unless this is empty. */
  readonly givenUp: ChangePlan['givenUp'];
  /** Defined if the lost disks could hold every copy of a write, even without hints. */
  readonly warning: string | undefined;
}

/**
 * Handles `/v1/changes`: changes of the members, their weights, and N. An operator first plans a change, then
 * commits the plan's digest. The digest identifies the topology that would start the change, so a plan that
 * has become outdated is refused.
 */
export class ChangeHandler {
  private readonly port: AdminPort;
  private readonly buckets: BucketReader;

  constructor(port: AdminPort, buckets: BucketReader) {
    this.buckets = buckets;
    this.port = port;
  }

  async plan(request: HttpRequest): Promise<HandlerResult> {
    const { change } = await parseChange(request);
    request.change = change;
    const noMajority = this.refuseWithoutMajority(undefined);
    if (noMajority !== undefined) return noMajority;
    const checked = await this.check(change);
    if ('refusal' in checked) return this.refuse(checked.refusal);
    return this.respond(await this.port.change(change, undefined), undefined, checked);
  }

  async commit(request: HttpRequest): Promise<HandlerResult> {
    const digest = parseDigest(request.path);
    const { change, losesData } = await parseChange(request);
    request.change = change;
    const noMajority = this.refuseWithoutMajority(digest);
    if (noMajority !== undefined) return noMajority;
    if ((change.verb === 'replace' || change.verb === 'remove') && !losesData) {
      const planned = await this.port.change(change, undefined);
      if (planned.kind === 'noResponse') return this.respond(planned, digest);
      // Another plan says nothing about the loss of this one, which may be valid again when the commit arrives.
      if (planned.document !== undefined && planned.digest !== digest) return this.refuse(OUTDATED);
      // A refused plan must not end the commit, which may be a repeat of one that has succeeded.
      const loss = this.lossOf(
        planned.document === undefined ? this.unreachableIn(change.names) : removedIn(planned.document),
      );
      if (loss.givenUp.length > 0) return { problem: lossProblem(loss), headers: {} };
    }
    const checked = await this.check(change);
    if ('refusal' in checked) return this.refuse(checked.refusal);
    await requireClient(this.port, request);
    return this.respond(await this.port.change(change, digest), digest);
  }

  /** A member would plan and propose the change all the same, and the operator would wait in vain. */
  private refuseWithoutMajority(commits: TopologyDigest | undefined): HandlerResult | undefined {
    const { cluster } = this.port;
    if (cluster.ring === undefined || cluster.ring.digest === commits) return undefined;
    const nodes = nodeStats(cluster, cluster.ring);
    // The silence of all members says nothing about them.
    if (!nodes.some(({ status }) => status === 'alive')) return undefined;
    // A commit is repeated until it is chosen, and must outlast nodes that reconnect to NATS.
    const cause = missingMajority(
      commits === undefined ? nodes : nodes.map((node) => ({ ...node, ready: null })),
    );
    if (cause === undefined) return undefined;
    const pending = commits === undefined ? '' : ' If this commit was sent before, it may still take effect.';
    return { problem: { code: 'change_refused', detail: cause + pending }, headers: {} };
  }

  /** Adds what holds up the cluster, because a reason such as "wait until it is done" is no remedy by itself. */
  private refuse(reason: string): HandlerResult {
    const { cluster } = this.port;
    const { ring } = cluster;
    const advice =
      ring === undefined ? [] : (changeStatus(cluster, ring).advice ?? memberAdvice(cluster, ring));
    const why = reason === '' ? 'the contacted member gave no reason' : reason;
    const detail = [`The cluster refuses this change: ${why}.`, ...advice].join(' ');
    return { problem: { code: 'change_refused', detail }, headers: {} };
  }

  private async check(change: TopologyChange): Promise<Checked> {
    const { ring } = this.port.cluster;
    if (change.verb === 'remove' && ring !== undefined) return await checkRemoval(this.port, change.names);
    // In the other cases the member refuses the change, or reports that it was already committed.
    const mayBegin =
      change.verb === 'replicas' && ring?.isMoving === false && ring.topology.replicas !== change.replicas;
    return mayBegin ? await checkReplicas(this.port, this.buckets, change.replicas) : { warnings: [] };
  }

  /** Plans and commits in one request, because a cancellation needs no preview. */
  async cancel(request: HttpRequest): Promise<HandlerResult> {
    checkOrigin(request);
    const noMajority = this.refuseWithoutMajority(undefined);
    if (noMajority !== undefined) return noMajority;
    const planned = await this.port.change(CANCEL, undefined);
    if (planned.kind === 'noResponse')
      return { problem: { ...noResponseProblem(planned.why, false), outcome: 'none' }, headers: {} };
    if (planned.status !== 'planned') return this.respond(planned, undefined);
    await requireClient(this.port, request);
    return this.respond(await this.port.change(CANCEL, planned.digest), planned.digest);
  }

  move(): Reply {
    const { cluster } = this.port;
    const ring = ringOf(cluster);
    return uncachedReply(200, changeStatus(cluster, ring));
  }

  private readonly bytesOf = (name: string): number | undefined =>
    this.port.cluster.node(name).lastReport?.bytes;

  /**
   * Returns what a change could lose. A live member hands over its rows and hints before it leaves, but a dead
   * one is removed in the first epoch.
   */
  private lossOf(isGivenUp: (name: string) => boolean): Loss {
    const { cluster } = this.port;
    const { topology } = ringOf(cluster);
    const dead = topology.members.filter((member) => !isRemoved(member) && isGivenUp(member.name));
    // A joining member takes no hints, and its copy of a write counts only together with an owner's.
    const holders = dead.filter(({ state }) => state !== 'joining').map(({ name }) => name);
    const warning = lastCopiesWarning({
      replicas: Math.min(topology.replicas, topology.move?.resize?.replicas ?? topology.replicas),
      givenUp: holders,
      unrestored: topology.members.filter(lacksData).map(({ name }) => name),
      missedEpochs: holders.map((name) => missedEpochsOf(cluster, ringOf(cluster), name)),
    });
    const givenUp = dead
      .map(({ name }) => {
        const held = cluster.node(name).lastReport?.hintsHeld;
        const sum = (field: 'keys' | 'bytes') => held?.reduce((all, each) => all + each[field], 0) ?? null;
        return { node: name, keys: sum('keys'), bytes: sum('bytes') };
      })
      .filter(({ keys }) => keys !== 0 || warning !== undefined);
    return { givenUp, warning };
  }

  private unreachableIn(names: readonly string[]): (name: string) => boolean {
    return (name) => names.includes(name) && !this.port.cluster.node(name).reachable;
  }

  private respond(
    response: TopologyChangeResponse,
    planDigest: TopologyDigest | undefined,
    checked: Passed = { warnings: [] },
  ): HandlerResult {
    if (response.kind === 'noResponse')
      return { problem: noResponseProblem(response.why, planDigest !== undefined), headers: {} };
    const { status, document, epoch, reason } = response;
    switch (status) {
      case 'refused':
        return this.refuse(reason);
      case 'planned':
        assert(document !== undefined, 'a plan has a document');
        const ring = ringOf(this.port.cluster);
        // A replacement during a change of N is not itself one.
        const replicasChange = ring.resize === undefined ? replicasChangeOf(document) : undefined;
        const present = document.members.filter((member) => !isRemoved(member));
        const isRemoval =
          present.length < document.members.length && !ring.isMoving && document.move !== undefined;
        const uneven = unevenZones(present, replicasChangeOf(document)?.to ?? document.replicas);
        const disk =
          replicasChange === undefined && !isRemoval
            ? undefined
            : diskStats(document, this.bytesOf)
                .filter(({ node }) => present.some(({ name }) => name === node))
                .map((each) => ({
                  ...each,
                  freeBytes: checked.freeBytes?.get(each.node),
                }));
        const room = checkReceivers(this.port.cluster, document) ?? checkRoom(disk ?? []);
        if ('refusal' in room) return this.refuse(room.refusal);
        const loss = this.lossOf(removedIn(document));
        const warnings = [
          ...(loss.warning === undefined ? [] : [`${loss.warning}. ${WAY_FORWARD}`]),
          ...room.warnings,
          ...checked.warnings,
          ...removalWarnings(ring.topology, document),
          ...[uneven, zoneWithHalf(present)].filter((warning) => warning !== undefined),
        ];
        return uncachedReply(200, {
          status,
          digest: hexOf(response.digest),
          epoch: document.epoch,
          transfers: transferStats(document, this.bytesOf),
          givenUp: loss.givenUp,
          // This coordinator has no status for joining nodes yet. The members can reach them, or there would
          // be no plan.
          waitsFor: membersNotAlive(
            this.port.cluster,
            ring,
            present.filter(({ name }) => ring.member(name) !== undefined),
          ),
          ...(warnings.length > 0 && { warnings }),
          ...(replicasChange !== undefined && { replicasChange }),
          ...(disk !== undefined && { disk }),
        } satisfies ChangePlan);
      case 'proposed':
        return uncachedReply(202, {
          status,
          digest: hexOf(planDigest ?? response.digest),
        } satisfies ChangeProgress);
      case 'chosen':
        return uncachedReply(200, {
          status,
          digest: hexOf(planDigest ?? response.digest),
          epoch,
        } satisfies ChangeProgress);
      default:
        return unreachable(status);
    }
  }
}

function zoneCount({ members }: Topology): number {
  return new Set(members.filter((each) => !isRemoved(each)).map(({ zone }) => zone)).size;
}

/** Says what a removal costs beyond the removed disks. */
function removalWarnings(before: Topology, after: Topology): readonly string[] {
  const { members, owners, replicas } = after;
  if (members.filter(isRemoved).length === before.members.filter(isRemoved).length) return [];
  const warnings = [];
  const lost = owners.filter((row) => row.filter((i) => lacksData(members[i])).length > replicas / 2).length;
  if (lost > 0)
    warnings.push(
      `${lost} of ${owners.length} vnodes lose most of their owners. Writes that only those had are lost, and atomic keys can go back to older values. Start one of the nodes if you can.`,
    );
  if (before.move !== undefined)
    warnings.push(
      after.move === undefined
        ? 'The change that is under way is cancelled.'
        : 'The change that is under way finishes first, and the transfers above are its own. Those of the removal are chosen afterwards.',
    );
  if (zoneCount(after) < Math.min(zoneCount(before), replicas))
    warnings.push(
      'No node of some zone is left, so keys get two copies in one zone. Losing that zone can then cost them their quorum.',
    );
  return warnings;
}

async function parseChange(
  request: HttpRequest,
): Promise<{ readonly change: TopologyChange; readonly losesData: boolean }> {
  checkOrigin(request);
  const parsed = changeSchema.safeParse(await jsonBody(request, CHANGE_BYTES_MAX));
  if (parsed.success) {
    if (parsed.data.verb === 'replicas') return { change: parsed.data, losesData: false };
    const { loseData = false, ...change } = { loseData: undefined, ...parsed.data };
    return {
      change: change.verb === 'remove' ? change : { names: [], weight: 0, ...change },
      losesData: loseData,
    };
  }
  const [field] = parsed.error.issues[0]?.path ?? [];
  throw invalidParameter(
    field === 'names' || field === 'weight' || field === 'replicas' || field === 'verb' ? field : 'body',
    'A change is {"verb": "join" | "leave", "names": [1 to 32 different names]}, {"verb": "replace", "names": [old, new], "loseData": true?}, {"verb": "remove", "names": [1 to 32 different names], "loseData": true?}, {"verb": "weight", "names": [name], "weight": 1 to 64}, {"verb": "replicas", "replicas": 1 to 7} or {"verb": "cancel"}. Other fields are not allowed.',
  );
}

/**
 * Rejects requests from web pages. Without credentials (`--insecure-dev`), any page in the operator's browser
 * could otherwise use this API.
 */
export function checkOrigin(request: HttpRequest): void {
  if (request.header('origin') === undefined) return;
  throw invalidParameter(
    'origin',
    'The admin listener does not accept requests from web pages. Send the request without an Origin header.',
  );
}

function parseDigest(path: string): TopologyDigest {
  const hex = path.slice(DIGEST_PREFIX.length);
  if (!/^[0-9a-f]{32}$/.test(hex))
    throw invalidParameter('digest', 'The digest of a plan must be 32 lower-case hexadecimal digits.');
  return latin1(Buffer.from(hex, 'hex'));
}

function hexOf(digest: TopologyDigest): string {
  return Buffer.from(digest, 'latin1').toString('hex');
}

function removedIn({ members }: Topology): (name: string) => boolean {
  return (name) => members.every((member) => member.name !== name || isRemoved(member));
}

/** Only an operator's explicit consent discards an acknowledged hint (rule 6), or the last copy of a write (rule 45). */
function lossProblem({ givenUp, warning }: Loss): Problem {
  if (warning !== undefined) return { code: 'change_refused', detail: `${warning}. ${WAY_FORWARD}` };
  const held = givenUp.map(({ node, keys }) =>
    keys === null ? `${node} holds an unknown number of hints` : `${node} holds ${keys} hints`,
  );
  return {
    code: 'change_refused',
    detail: `Hints would be lost, and each may be the only copy of a write: ${held.join(', ')}. ${WAY_FORWARD}`,
  };
}

type NoResponseReason = Extract<TopologyChangeResponse, { readonly kind: 'noResponse' }>['why'];

function noResponseProblem(why: NoResponseReason, isCommit: boolean): Problem {
  const none = isCommit ? { outcome: 'none' as const } : {};
  const unknown = isCommit ? { outcome: 'unknown' as const } : {};
  switch (why) {
    case 'not_ready':
      return { ...NOT_READY, ...none };
    case 'overloaded':
      return {
        code: 'overloaded',
        detail:
          'This coordinator is running another admin request, so this one was not started. Retry shortly.',
        retryAfterMs: 1_000,
        ...none,
      };
    case 'unreachable':
      return {
        code: 'quorum_unavailable',
        detail: 'No active member can be reached, so the request was not sent. Retry when a member is up.',
        ...none,
      };
    case 'silent':
      return {
        code: 'timeout',
        detail: `No member responded within 10 seconds.${isCommit ? ' The change may still be chosen: commit the same digest again.' : ' Nothing was changed, so it is safe to retry.'}`,
        ...unknown,
      };
    case 'internal':
      return {
        code: 'internal',
        detail: `This coordinator failed unexpectedly. Please report it with the traceId.${isCommit ? ' The change may still be chosen: commit the same digest again.' : ''}`,
        ...unknown,
      };
    default:
      return unreachable(why);
  }
}
