import {
  changeSchema,
  type ChangeStatus,
  type ChangePlan,
  type ChangeProgress,
} from '@circlet/api/changes.ts';
import { assert, unreachable } from '@circlet/shared/assert.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { NO_NODE, type Topology, type TopologyDigest } from '@circlet/shared/ring/topology.ts';
import type { TopologyChange, TopologyChangeResponse } from '../../core/admin/changes.ts';
import type { Call } from '../request.ts';
import { ringOf } from '../cluster/cluster.ts';
import { jsonBody } from '../parse/json-body.ts';
import { livenessOf } from '../cluster/node-stats.ts';
import type { AdminPort } from '../../service/port.ts';
import { NOT_READY, type Problem, invalidParameter } from '../../service/problems.ts';
import type { Handled } from '../problem-response.ts';
import { freshReply, type Reply } from '../reply.ts';
import { transferFigures } from './transfer-stats.ts';

/**
 * `/v1/changes` of the admin listener: who is a member, and how much each has. A change is shown before it is made, and
 * made only if it is still what was shown: its digest names the document that would begin it.
 */
export const CHANGE_BYTES_MAX = 64 * 1024;
const DIGEST_PREFIX = '/v1/changes/';
const CANCEL: TopologyChange = { verb: 'cancel', names: [], weight: 0 };

export class ChangeRequests {
  private readonly port: AdminPort;

  constructor(port: AdminPort) {
    this.port = port;
  }

  async plan(call: Call): Promise<Handled> {
    const { change } = await changeIn(call);
    return this.answerOf(await this.port.change(change, undefined), undefined);
  }

  async commit(call: Call): Promise<Handled> {
    const digest = digestIn(call.path);
    const { change, losesData } = await changeIn(call);
    if (change.verb === 'replace' && !losesData) {
      const planned = await this.port.change(change, undefined);
      if (planned.kind === 'untold') return this.answerOf(planned, digest);
      // What is under way by now cannot be planned any more: then it has been committed before.
      const lost = planned.document === undefined ? [] : this.givenUp(planned.document);
      if (lost.length > 0) return { problem: wouldLose(lost), headers: {} };
    }
    return this.answerOf(await this.port.change(change, digest), digest);
  }

  /** What is under way is known, so there is nothing to be shown first. */
  async cancel(call: Call): Promise<Handled> {
    checkOrigin(call);
    const planned = await this.port.change(CANCEL, undefined);
    if (planned.kind !== 'told' || planned.status !== 'planned') return this.answerOf(planned, undefined);
    return this.answerOf(await this.port.change(CANCEL, planned.digest), planned.digest);
  }

  move(): Reply {
    const { cluster } = this.port;
    const ring = ringOf(cluster);
    const { epoch, moveSchema, members } = ring.topology;
    const isRefilling = members.some(({ state }) => state === 'refilling');
    const phase = moveSchema?.phase ?? (isRefilling ? 'refilling' : null);
    const transfers = transferFigures(ring.topology, this.bytesOf);
    const receivers = [...new Set(transfers.map(({ to }) => to))];
    return freshReply(200, {
      epoch,
      phase,
      waitsFor: this.away(members),
      full: receivers.filter((name) => cluster.node(name).lastReport?.writable === false),
      transfers,
      later: moveSchema?.later.flat().filter((index) => index !== NO_NODE).length ?? 0,
      nodes: receivers.map((name) => {
        const filling = cluster.node(name).lastReport?.filling;
        return {
          name,
          status: livenessOf(cluster, ring, name),
          left: filling?.left ?? null,
          of: filling?.of ?? null,
          bytes: filling?.bytes ?? null,
        };
      }),
    } satisfies ChangeStatus);
  }

  private readonly bytesOf = (name: string): number | undefined =>
    this.port.cluster.node(name).lastReport?.bytes;

  /** Members that no change ends without. */
  private away(members: Topology['members']): string[] {
    const { cluster } = this.port;
    const ring = ringOf(cluster);
    return members.map(({ name }) => name).filter((name) => livenessOf(cluster, ring, name) !== 'alive');
  }

  /** One that is alive hands over its hints before it goes; one that is dead is out with the first epoch of the change. */
  private givenUp({ members }: Topology): ChangePlan['givenUp'] {
    const { cluster } = this.port;
    return ringOf(cluster)
      .topology.members.filter(({ name }) => members.every((of) => of.name !== name))
      .map(({ name }) => {
        const held = cluster.node(name).lastReport?.hintsHeld;
        const sum = (of: 'keys' | 'bytes') => held?.reduce((all, each) => all + each[of], 0) ?? null;
        return { node: name, keys: sum('keys'), bytes: sum('bytes') };
      })
      .filter(({ keys }) => keys !== 0);
  }

  private answerOf(answer: TopologyChangeResponse, commits: TopologyDigest | undefined): Handled {
    if (answer.kind === 'untold') return { problem: untold(answer.why, commits !== undefined), headers: {} };
    const { status, document, epoch, reason } = answer;
    switch (status) {
      case 'refused':
        return { problem: refused(reason), headers: {} };
      case 'planned':
        assert(document !== undefined, 'a plan has a document');
        const ring = ringOf(this.port.cluster);
        return freshReply(200, {
          status,
          digest: hexOf(answer.digest),
          epoch: document.epoch,
          transfers: transferFigures(document, this.bytesOf),
          givenUp: this.givenUp(document),
          // Newcomers are no members yet, so we hear nothing of them; the members do, or there would be no plan.
          waitsFor: this.away(document.members.filter(({ name }) => ring.member(name) !== undefined)),
        } satisfies ChangePlan);
      case 'proposed':
        return freshReply(202, { status, digest: hexOf(commits ?? answer.digest) } satisfies ChangeProgress);
      case 'chosen':
        return freshReply(200, {
          status,
          digest: hexOf(commits ?? answer.digest),
          epoch,
        } satisfies ChangeProgress);
      default:
        return unreachable(status);
    }
  }
}

async function changeIn(
  call: Call,
): Promise<{ readonly change: TopologyChange; readonly losesData: boolean }> {
  checkOrigin(call);
  const parsed = changeSchema.safeParse(await jsonBody(call, CHANGE_BYTES_MAX));
  if (parsed.success) {
    const { loseData = false, ...change } = { loseData: undefined, ...parsed.data };
    return { change: { names: [], weight: 0, ...change }, losesData: loseData };
  }
  const [field] = parsed.error.issues[0]?.path ?? [];
  throw invalidParameter(
    field === 'names' || field === 'weight' || field === 'verb' ? field : 'body',
    'A change is {"verb": "join" | "leave", "names": [1 to 32 different names]}, {"verb": "replace", "names": [old, new], "loseData": true?}, {"verb": "weight", "names": [name], "weight": 1 to 64} or {"verb": "cancel"}; other fields are not known.',
  );
}

/** Nobody has to show who they are yet, so what a web page sends from the operator's own browser is not theirs. */
export function checkOrigin(call: Call): void {
  if (call.header('origin') === undefined) return;
  throw invalidParameter('origin', 'This listener takes no requests of web pages: send it without Origin.');
}

function digestIn(path: string): TopologyDigest {
  const hex = path.slice(DIGEST_PREFIX.length);
  if (!/^[0-9a-f]{32}$/.test(hex))
    throw invalidParameter('digest', 'The digest of a plan is 32 hexadecimal digits in lower case.');
  return latin1(Buffer.from(hex, 'hex'));
}

function hexOf(digest: TopologyDigest): string {
  return Buffer.from(digest, 'latin1').toString('hex');
}

/** An acknowledged hint is discarded by nobody but an operator who says so (protocol.md, rule 6). */
function wouldLose(givenUp: ChangePlan['givenUp']): Problem {
  const held = givenUp.map(({ node, keys }) =>
    keys === null ? `nobody has heard how many hints ${node} holds` : `${node} holds ${keys} hints`,
  );
  return {
    code: 'change_refused',
    detail: `Hints would be lost, and each may be all that is left of a write: ${held.join(', ')}. Start it again first, or commit with "loseData": true (--lose-data).`,
  };
}

function refused(reason: string): Problem {
  const why = reason === '' ? 'the member that was asked did not say why' : reason;
  return { code: 'change_refused', detail: `The cluster refuses this change: ${why}.` };
}

type Untold = Extract<TopologyChangeResponse, { readonly kind: 'untold' }>['why'];

function untold(why: Untold, isCommit: boolean): Problem {
  const none = isCommit ? { outcome: 'none' as const } : {};
  const unknown = isCommit ? { outcome: 'unknown' as const } : {};
  switch (why) {
    case 'not_ready':
      return { ...NOT_READY, ...none };
    case 'overloaded':
      return {
        code: 'overloaded',
        detail: 'Another admin request is under way here; this one was not begun. Ask again shortly.',
        retryAfterMs: 1_000,
        ...none,
      };
    case 'unreachable':
      return {
        code: 'quorum_unavailable',
        detail: 'No active member can be reached, so nothing was asked. Ask again when one is up.',
        ...none,
      };
    case 'silent':
      return {
        code: 'timeout',
        detail: `No member answered within 10 seconds.${isCommit ? ' The change may be chosen yet: commit the same digest again.' : ' Nothing was changed: ask again.'}`,
        ...unknown,
      };
    case 'internal':
      return {
        code: 'internal',
        detail: `This coordinator failed in a way it should not. Please report it with the traceId.${isCommit ? ' The change may be chosen yet: commit the same digest again.' : ''}`,
        ...unknown,
      };
    default:
      return unreachable(why);
  }
}
