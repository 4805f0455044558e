import type { TraceDetail } from '@circlet/shared/api/dev.ts';
import { connect } from 'circlet/client';
import { expect, it } from 'vitest';
import { devClusterForFile } from '../../console/testing/dev-cluster.ts';
import { type Event, markDelivered, receive } from './traced-event.ts';

const url = await devClusterForFile();

it("the trace that an event names has that event's intake and delivery, and no other's", async () => {
  const events = connect({ url }).atomic<Event>('events');
  for (const step of [receive, markDelivered]) for (const id of ['other', '17']) await step(events, id);
  const event = await events.get('17');
  expect(event?.status).toBe('delivered');
  const methods = async () => {
    const response = await fetch(`${url}/dev/traces/${event?.traceId}`, { headers: { 'circlet-dev': '1' } });
    const { spans } = (await response.json()) as TraceDetail;
    return spans.flatMap(({ attributes }) => attributes['http.request.method'] ?? []);
  };
  await expect.poll(methods).toEqual(['PUT', 'GET', 'PUT']);
});
