import { REPLICA_STATES } from '@circlet/shared/api/dev.ts';
import type { App } from '@circlet/coordinator/http/mount.ts';
import { TRACE_HEADER } from '@circlet/coordinator/http/parse/trace-id.ts';
import { problemReply } from '@circlet/coordinator/http/problem-response.ts';
import { NO_STORE, type Reply, toResponse, uncachedReply } from '@circlet/coordinator/http/reply.ts';
import { forMethod, type Problem, Refused } from '@circlet/coordinator/service/problems.ts';
import { newTraceId } from '@circlet/otel/traces/span.ts';
import { searchTraces, traceDetail } from '../trace-viewer/trace-search.ts';
import type { TraceStore } from '../trace-viewer/trace-store.ts';
import type { DevControls } from './controls.ts';
import { whyForeign } from './own-page.ts';

const DONE: Reply = { status: 204, headers: NO_STORE, body: null };
const TO_TRACES: Reply = { status: 302, headers: { ...NO_STORE, Location: '/console/traces' }, body: null };

/** Adds the routes behind the console's pages "Break it" and "Traces". No production pod imports this file. */
export function addDevRoutes(app: App, controls: DevControls, traces: TraceStore | undefined): void {
  app.get('/traces', () => respond(() => TO_TRACES));
  app.use('/dev/*', async (c, next) => {
    const detail = whyForeign((name) => c.req.header(name));
    if (detail === undefined) return await next();
    return refusal(c.req.method, { code: 'forbidden', reason: 'origin', detail });
  });
  app.get('/dev/replicas', () => respond(() => uncachedReply(200, controls.picture())));
  for (const state of REPLICA_STATES)
    app.post(`/dev/replicas/:name/${state}`, (c) => perform(() => controls.set(c.req.param('name'), state)));
  app.post('/dev/extra-replica', () => perform(() => controls.addExtra()));
  app.delete('/dev/extra-replica', () => perform(() => controls.removeExtra()));
  if (traces === undefined) return;
  app.get('/dev/traces', (c) =>
    respond(() =>
      uncachedReply(200, searchTraces(traces, c.req.query('q') ?? '', c.req.query('console') === '1')),
    ),
  );
  app.get('/dev/traces/:id', (c) =>
    respond(() => uncachedReply(200, traceDetail(traces, c.req.param('id')))),
  );
}

function perform(action: () => void | Promise<void>): Promise<Response> {
  return respond(async () => {
    await action();
    return DONE;
  }, 'POST');
}

async function respond(build: () => Reply | Promise<Reply>, method = 'GET'): Promise<Response> {
  try {
    return responseOf(await build(), newTraceId());
  } catch (error) {
    // The only caller is the developer who runs this process, so the cause is theirs to see.
    return refusal(
      method,
      error instanceof Refused ? error.problem : { code: 'internal', detail: String(error) },
    );
  }
}

function refusal(method: string, problem: Problem): Response {
  const traceId = newTraceId();
  return responseOf(problemReply(forMethod(method, problem), traceId), traceId);
}

function responseOf(reply: Reply, traceId: string): Response {
  return toResponse({ ...reply, headers: { ...reply.headers, [TRACE_HEADER]: traceId } }, false);
}
