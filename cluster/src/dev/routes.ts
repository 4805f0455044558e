import { REPLICA_STATES } from '@circlet/shared/api/dev.ts';
import { type HonoContext, type Pages, respond } from '@circlet/coordinator/http/hono-env.ts';
import { NO_STORE, type Reply, uncachedReply } from '@circlet/coordinator/http/reply.ts';
import { Refused } from '@circlet/coordinator/service/problems.ts';
import { searchTraces, traceDetail } from '../trace-viewer/trace-search.ts';
import type { TraceStore } from '../trace-viewer/trace-store.ts';
import type { DevControls } from './controls.ts';
import { whyForeign } from './own-page.ts';

const DONE: Reply = { status: 204, headers: NO_STORE, body: null };
const TO_TRACES: Reply = { status: 302, headers: { ...NO_STORE, Location: '/console/traces' }, body: null };

/** Adds the routes behind the console's pages "Break it" and "Traces". No production pod imports this file. */
export function addDevRoutes(app: Pages, controls: DevControls, traces: TraceStore | undefined): void {
  app.get('/traces', (c) => respond(c, TO_TRACES));
  app.use('/dev/*', async (c, next) => {
    const detail = whyForeign((name) => c.req.header(name));
    if (detail !== undefined) throw new Refused({ code: 'forbidden', reason: 'origin', detail });
    await next();
  });
  app.get('/dev/replicas', (c) => show(c, controls.picture()));
  for (const state of REPLICA_STATES)
    app.post(`/dev/replicas/:name/${state}`, (c) =>
      perform(c, () => controls.set(c.req.param('name'), state)),
    );
  app.post('/dev/extra-replica', (c) => perform(c, () => controls.addExtra()));
  app.delete('/dev/extra-replica', (c) => perform(c, () => controls.removeExtra()));
  if (traces === undefined) return;
  app.get('/dev/traces', (c) =>
    show(c, searchTraces(traces, c.req.query('q') ?? '', c.req.query('console') === '1')),
  );
  app.get('/dev/traces/:id', (c) => show(c, traceDetail(traces, c.req.param('id'))));
}

function show(c: HonoContext, value: unknown): Response {
  return respond(c, uncachedReply(200, value));
}

async function perform(c: HonoContext, action: () => void | Promise<void>): Promise<Response> {
  try {
    await action();
  } catch (error) {
    // The only caller is the developer who runs this process, so the cause is theirs to see.
    throw error instanceof Refused ? error : new Refused({ code: 'internal', detail: String(error) });
  }
  return respond(c, DONE);
}
