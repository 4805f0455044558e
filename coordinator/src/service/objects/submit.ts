import type { Quorum } from '../../core/client.ts';
import type { ClientResponse } from '../../core/responses.ts';
import { problemWithoutClock } from '../clock-unknown.ts';
import type { Submission } from '../port.ts';
import type { Explainable, ObjectResult, ObjectServiceOptions } from './contract.ts';

/**
 * Passes a request to the state machine. A rejection is a bug in the pod, and a write may already have been
 * sent by then.
 */
export async function submit(
  options: ObjectServiceOptions,
  request: Submission,
  { client, reports }: Explainable,
): Promise<ClientResponse> {
  try {
    const { port, isForRegistry } = options;
    const isExplained = reports !== undefined;
    const response = await port.submit(
      isExplained || isForRegistry
        ? { ...request, ...(isExplained && { isExplained }), ...(isForRegistry && { isForRegistry }) }
        : request,
      client,
    );
    reports?.push(...(response.reports ?? []));
    return response;
  } catch (error) {
    options.alarm('submit_failed', error);
    const outcome = request.kind === 'get' ? undefined : 'unknown';
    return { kind: 'failed', failure: { code: 'internal', outcome } };
  }
}

export function nowMs(options: ObjectServiceOptions): number | undefined {
  const ms = options.nowMs();
  return ms === undefined ? undefined : Math.max(0, Math.floor(ms));
}

export function withoutClock(
  options: ObjectServiceOptions,
  request: 'get' | 'write',
  { r, w, sloppy }: Quorum,
): ObjectResult {
  const need = request === 'get' ? r : w;
  const problem = problemWithoutClock(options.port.cluster, request, need, sloppy ? 'any' : 'owners');
  return { kind: 'failed', problem };
}
