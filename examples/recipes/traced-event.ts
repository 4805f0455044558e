import { randomBytes } from 'node:crypto';
import { type AtomicBucket, UNCHANGED } from 'circlet/client';

export type Event = { traceId: string; status: 'received' | 'delivered' };

const hex = (bytes: number) => randomBytes(bytes).toString('hex');
const inTrace = (traceId: string) => ({ traceparent: `00-${traceId}-${hex(8)}-01` });

export async function receive(events: AtomicBucket<Event>, id: string): Promise<void> {
  const traceId = hex(16);
  await events.create(id, { traceId, status: 'received' }, inTrace(traceId));
}

export async function markDelivered(events: AtomicBucket<Event>, id: string): Promise<void> {
  const event = await events.get(id);
  if (event)
    await events.update(
      id,
      (now) => (now ? { ...now, status: 'delivered' } : UNCHANGED),
      inTrace(event.traceId),
    );
}
