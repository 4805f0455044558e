import { afterEach, expect, it } from 'vitest';
import { type Health, type HealthServer, serveHealth } from '../health-server.ts';
import { Telemetry } from './telemetry.ts';

const report = () => ({ checks: {} });
const HEALTH: Health = { startup: report, live: report, ready: report };
let server: HealthServer;

afterEach(() => server.close());

async function scrape(): Promise<{ readonly status: number; readonly text: string }> {
  const response = await fetch(`http://127.0.0.1:${server.port}/metrics`);
  return { status: response.status, text: await response.text() };
}

it('the metrics port exports event counts by name and the current values of gauges', async () => {
  const telemetry = new Telemetry();
  let hints = 3;
  telemetry.observe(() => [
    { name: 'circlet.hint.count', value: hints },
    { name: 'circlet.reap.blocked', value: 1, attributes: { 'circlet.reap.obstacle': 'hints' } },
  ]);
  telemetry.count({ event: 'bad_frame', level: 'info' });
  telemetry.count({ event: 'bad_frame', level: 'info' });
  server = await serveHealth(HEALTH, telemetry, '127.0.0.1', 0);
  const { status, text } = await scrape();
  expect(status).toBe(200);
  const lines = text.split('\n');
  expect(lines).toContain('circlet_events_total{event="bad_frame",level="info"} 2');
  expect(lines).toContain('circlet_hint_count 3');
  expect(lines).toContain('circlet_reap_blocked{circlet_reap_obstacle="hints"} 1');
  expect(text).toMatch(/^process_resident_memory_bytes \d{7,}$/m);
  expect(text).toMatch(/^nodejs_memory_bytes\{kind="heap_used"\} \d{6,}$/m);
  hints = 0;
  expect((await scrape()).text).toContain('\ncirclet_hint_count 0\n');
});

it('an unreadable gauge is counted and does not affect the other metrics', async () => {
  const telemetry = new Telemetry();
  telemetry.observe(() => {
    throw new Error('the store is closed');
  });
  telemetry.count({ event: 'started', level: 'info' });
  server = await serveHealth(HEALTH, telemetry, '127.0.0.1', 0);
  const first = await scrape();
  expect(first.status).toBe(200);
  expect(first.text.includes('circlet_hint_count')).toBe(false);
  expect(first.text).toContain('event="started"');
  expect((await scrape()).text).toContain('circlet_events_total{event="gauges_unreadable",level="warn"} 1');
});

it('an error during metric collection returns 500 and does not crash the pod', async () => {
  const broken = Object.assign(new Telemetry(), { prometheus: () => Promise.reject(new Error('no reader')) });
  server = await serveHealth(HEALTH, broken, '127.0.0.1', 0);
  expect(await scrape()).toEqual({ status: 500, text: 'Error: no reader\n' });
});

it('every series carries the name of its pod', async () => {
  const telemetry = new Telemetry('storage-7');
  telemetry.count({ event: 'started', level: 'info' });
  server = await serveHealth(HEALTH, telemetry, '127.0.0.1', 0);
  const series = (await scrape()).text.split('\n').filter((line) => /^[a-z]/.test(line));
  expect(series).toContain('circlet_events_total{event="started",level="info",circlet_pod="storage-7"} 1');
  expect(series.filter((line) => !line.includes('circlet_pod="storage-7"'))).toEqual([]);
});

it('a refused Host gets the reason instead of the metrics, and still passes the probes', async () => {
  server = await serveHealth(HEALTH, new Telemetry(), '127.0.0.1', 0, (host) => `not ${host}`);
  expect(await scrape()).toEqual({ status: 403, text: `not 127.0.0.1:${server.port}\n` });
  expect((await fetch(`http://127.0.0.1:${server.port}/healthz/live`)).status).toBe(200);
});

it('a readiness probe is strict only with its header', async () => {
  const ready = (isStrict: boolean) => ({ checks: { refilled: isStrict ? 'not yet' : 'ok' } });
  server = await serveHealth({ ...HEALTH, ready }, new Telemetry(), '127.0.0.1', 0);
  const url = `http://127.0.0.1:${server.port}/healthz/ready`;
  expect((await fetch(url)).status).toBe(200);
  expect((await fetch(url, { headers: { 'Circlet-Probe': 'strict' } })).status).toBe(503);
});
