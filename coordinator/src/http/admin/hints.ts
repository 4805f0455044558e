import { type HintList, type HintDiscardStatus, pairSchema } from '@circlet/shared/api/hints.ts';
import { unreachable } from '@circlet/shared/assert.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type {
  NoResponse,
  HintDiscardResponse,
  HintDiscardRequest,
} from '../../core/admin/operator-requests.ts';
import type { HttpRequest } from '../request.ts';
import { requireClient } from './require-client.ts';
import { CHANGE_BYTES_MAX, checkOrigin } from './changes.ts';
import { ringOf } from '../cluster/cluster.ts';
import { jsonBody } from '../parse/json-body.ts';
import { livenessOf } from '../cluster/node-stats.ts';
import { busOutage } from '../../service/outage.ts';
import type { AdminPort } from '../../service/port.ts';
import { NOT_READY, type Problem, invalidParameter } from '../../service/problems.ts';
import type { HandlerResult } from '../problem-response.ts';
import { uncachedReply, type Reply } from '../reply.ts';

const PREVIEW_PREFIX = '/v1/hints/losses/';
/** Only a badly degraded cluster has more pairs than this, and the oldest matter most. */
const HINTS_SHOWN_MAX = 1_000;

/**
 * Handles `/v1/hints`: lists the hints that each node holds for each target, and lets an operator discard
 * them. A discard is previewed first, and removes only the previewed hints.
 */
export class HintHandler {
  private readonly port: AdminPort;

  constructor(port: AdminPort) {
    this.port = port;
  }

  list(): Reply {
    const { cluster } = this.port;
    const ring = ringOf(cluster);
    const members = ring.topology.members.map(({ name }) => ({
      name,
      lastReport: cluster.node(name).lastReport,
    }));
    const all = members
      .flatMap(({ name, lastReport }) => {
        const holderStatus = livenessOf(cluster, ring, name);
        return (lastReport?.hintsHeld ?? []).map(({ target, keys, bytes, oldestAgeMs, lastFailure }) => ({
          holder: name,
          holderStatus,
          target,
          keys,
          bytes,
          oldestAgeMs,
          lastError: lastFailure === undefined ? null : { code: lastFailure.why, agoMs: lastFailure.agoMs },
        }));
      })
      .toSorted((a, b) => b.oldestAgeMs - a.oldestAgeMs);
    const hints = all.slice(0, HINTS_SHOWN_MAX);
    const isBusDown = busOutage(cluster) !== undefined;
    const unheard = members
      .filter(({ lastReport }) => isBusDown || lastReport === undefined)
      .map(({ name }) => name);
    return uncachedReply(200, { hints, omitted: all.length - hints.length, unheard } satisfies HintList);
  }

  async preview(request: HttpRequest): Promise<HandlerResult> {
    return respond(
      await this.port.discardHints({ ...(await this.parsePair(request)), previewId: undefined }),
    );
  }

  async discard(request: HttpRequest): Promise<HandlerResult> {
    const previewId = parsePreviewId(request.path);
    const pair = await this.parsePair(request);
    await requireClient(this.port, request);
    const response = await this.port.discardHints({ ...pair, previewId });
    if (response.kind !== 'noResponse' || response.why !== 'unreachable') return respond(response);
    return { problem: { ...noResponseProblem(response.why), outcome: 'none' }, headers: {} };
  }

  private async parsePair(request: HttpRequest): Promise<Pick<HintDiscardRequest, 'holder' | 'target'>> {
    checkOrigin(request);
    const parsed = pairSchema.safeParse(await jsonBody(request, CHANGE_BYTES_MAX));
    request.change = parsed.data;
    if (!parsed.success)
      throw invalidParameter(
        'body',
        'The body must be {"holder": NAME, "target": NAME}, with no other fields.',
      );
    const ring = ringOf(this.port.cluster);
    checkMember(ring, 'holder', parsed.data.holder);
    checkMember(ring, 'target', parsed.data.target);
    return parsed.data;
  }
}

function checkMember(ring: Ring, field: 'holder' | 'target', name: string): void {
  if (ring.member(name) === undefined)
    throw invalidParameter(
      field,
      `The ${field} is not a member of the cluster. GET /v1/hints lists the holders and targets.`,
    );
}

function parsePreviewId(path: string): number {
  const text = path.slice(PREVIEW_PREFIX.length);
  if (!/^\d{1,15}$/.test(text))
    throw invalidParameter('look', 'The path must end with the "look" number from the preview.');
  return Number(text);
}

function respond(response: HintDiscardResponse): HandlerResult {
  if (response.kind === 'noResponse') return { problem: noResponseProblem(response.why), headers: {} };
  const { status, previewId, keys, bytes, oldestAgeMs } = response;
  switch (status) {
    case 'shown':
      return uncachedReply(200, {
        status,
        look: previewId,
        keys,
        bytes,
        oldestAgeMs,
      } satisfies HintDiscardStatus);
    case 'losing':
    case 'lost':
      return uncachedReply(200, { status, look: previewId, keys, bytes } satisfies HintDiscardStatus);
    case 'outdated':
      return refused(
        status,
        'The preview is no longer valid: the holder restarted or is counting its hints, the members changed, or another preview replaced it. Preview the discard again.',
      );
    case 'read_only':
      return refused(
        status,
        'The disk of the holder is full, and discarding hints needs to write. Free some space first.',
      );
    default:
      return unreachable(status);
  }
}

function refused(reason: string, detail: string): HandlerResult {
  return { problem: { code: 'change_refused', reason, detail }, headers: {} };
}

function noResponseProblem(why: NoResponse['why']): Problem {
  switch (why) {
    case 'not_ready':
      return NOT_READY;
    case 'overloaded':
      return {
        code: 'overloaded',
        detail:
          'This coordinator is running too many hint discards, so this one was not started. Retry shortly.',
        retryAfterMs: 1_000,
      };
    case 'unreachable':
      return {
        code: 'quorum_unavailable',
        detail:
          'The holder cannot be reached, and only the holder can discard its hints. Retry when it is up.',
      };
    case 'silent':
      return {
        code: 'timeout',
        detail:
          'The holder did not respond within 5 seconds. It is safe to retry: only previewed hints are ever discarded.',
      };
    case 'internal':
      return {
        code: 'internal',
        detail: 'This coordinator failed unexpectedly. Please report it with the traceId.',
      };
    default:
      return unreachable(why);
  }
}
