import { type HintList, type HintLoss, pairSchema } from '@circlet/api/hints.ts';
import { unreachable } from '@circlet/shared/assert.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { NoResponse } from '../../core/admin/changes.ts';
import type { HintDiscardResponse, HintDiscardRequest } from '../../core/admin/hint-discards.ts';
import type { Call } from '../request.ts';
import { CHANGE_BYTES_MAX, checkOrigin } from './changes.ts';
import { ringOf } from '../cluster/cluster.ts';
import { jsonBody } from '../parse/json-body.ts';
import { livenessOf } from '../cluster/node-stats.ts';
import { busOutage } from '../../service/outage.ts';
import type { AdminPort } from '../../service/port.ts';
import { NOT_READY, type Problem, invalidParameter } from '../../service/problems.ts';
import type { Handled } from '../problem-response.ts';
import { freshReply, type Reply } from '../reply.ts';

/**
 * `/v1/hints` of the admin listener: who holds what for whom, and how an operator gives it up. As with changes, it is shown
 * before it is done, and done to what was shown alone.
 */
const LOOK_PREFIX = '/v1/hints/losses/';
/** Of a cluster that is in deep trouble; the oldest say most. */
const HINTS_SHOWN_MAX = 1_000;

export class HintRequests {
  private readonly port: AdminPort;

  constructor(port: AdminPort) {
    this.port = port;
  }

  list(): Reply {
    const { cluster } = this.port;
    const ring = ringOf(cluster);
    const members = ring.topology.members.map(({ name }) => ({ name, pulse: cluster.node(name).lastReport }));
    const all = members
      .flatMap(({ name, pulse }) => {
        const holderStatus = livenessOf(cluster, ring, name);
        return (pulse?.hintsHeld ?? []).map(({ target, keys, bytes, oldestAgeMs, setback }) => ({
          holder: name,
          holderStatus,
          target,
          keys,
          bytes,
          oldestAgeMs,
          lastError: setback === undefined ? null : { code: setback.why, agoMs: setback.agoMs },
        }));
      })
      .toSorted((a, b) => b.oldestAgeMs - a.oldestAgeMs);
    const hints = all.slice(0, HINTS_SHOWN_MAX);
    const isCutOff = busOutage(cluster) !== undefined;
    const unheard = members.filter(({ pulse }) => isCutOff || pulse === undefined).map(({ name }) => name);
    return freshReply(200, { hints, omitted: all.length - hints.length, unheard } satisfies HintList);
  }

  async show(call: Call): Promise<Handled> {
    return answerOf(await this.port.discardHints({ ...(await this.pairIn(call)), look: undefined }));
  }

  async lose(call: Call): Promise<Handled> {
    const look = lookIn(call.path);
    return answerOf(await this.port.discardHints({ ...(await this.pairIn(call)), look }));
  }

  private async pairIn(call: Call): Promise<Pick<HintDiscardRequest, 'holder' | 'target'>> {
    checkOrigin(call);
    const parsed = pairSchema.safeParse(await jsonBody(call, CHANGE_BYTES_MAX));
    if (!parsed.success)
      throw invalidParameter('body', 'Say whose hints: {"holder": NAME, "target": NAME}, and nothing else.');
    const ring = ringOf(this.port.cluster);
    checkMember(ring, 'holder', parsed.data.holder);
    checkMember(ring, 'target', parsed.data.target);
    return parsed.data;
  }
}

function checkMember(ring: Ring, field: 'holder' | 'target', name: string): void {
  if (ring.member(name) === undefined)
    throw invalidParameter(field, `The ${field} is not a member of the cluster: GET /v1/hints lists who is.`);
}

function lookIn(path: string): number {
  const text = path.slice(LOOK_PREFIX.length);
  if (!/^\d{1,15}$/.test(text))
    throw invalidParameter('look', 'What was shown has a number, "look" in its answer.');
  return Number(text);
}

function answerOf(answer: HintDiscardResponse): Handled {
  if (answer.kind === 'untold') return { problem: untold(answer.why), headers: {} };
  const { status, look, keys, bytes, oldestAgeMs } = answer;
  switch (status) {
    case 'shown':
      return freshReply(200, { status, look, keys, bytes, oldestAgeMs } satisfies HintLoss);
    case 'losing':
    case 'lost':
      return freshReply(200, { status, look, keys, bytes } satisfies HintLoss);
    case 'outdated':
      return refused(
        status,
        'What was shown is not known any more: the holder has begun anew, the members have changed, or somebody else has looked since. Look again.',
      );
    case 'read_only':
      return refused(status, 'The disk of the holder is full, and to discard is to write: make room first.');
    default:
      return unreachable(status);
  }
}

function refused(reason: string, detail: string): Handled {
  return { problem: { code: 'change_refused', reason, detail }, headers: {} };
}

function untold(why: NoResponse['why']): Problem {
  switch (why) {
    case 'not_ready':
      return NOT_READY;
    case 'overloaded':
      return {
        code: 'overloaded',
        detail: 'Too many such requests are under way here; this one was not begun. Ask again shortly.',
        retryAfterMs: 1_000,
      };
    case 'unreachable':
      return {
        code: 'quorum_unavailable',
        detail: 'The holder cannot be reached: only it can discard what it holds. Ask again when it is up.',
      };
    case 'silent':
      return {
        code: 'timeout',
        detail:
          'The holder did not answer within 5 seconds. Ask again: only what was shown is ever discarded.',
      };
    case 'internal':
      return {
        code: 'internal',
        detail: 'This coordinator failed in a way it should not. Please report it with the traceId.',
      };
    default:
      return unreachable(why);
  }
}
