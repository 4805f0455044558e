import { clusterSchema } from '@circlet/shared/api/cluster.ts';
import { EventLog } from '@circlet/shared/diagnostics/event-log.ts';
import { NO_BACKUPS } from '@circlet/shared/protocol/operator-node/backup.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { testApp } from '../../../testing/app.ts';
import { MemoryPort, NODES, nodeReport } from '../../../testing/memory-port.ts';
import { EventRecorder, RECORDER_TICK_MS } from '../../service/events/recorder.ts';
import type { DiagnosticsPort } from '../../service/port.ts';

function coordinator() {
  const port = new MemoryPort();
  const diagnostics: DiagnosticsPort = {
    name: 'c',
    events: new EventLog(),
    cluster: port.cluster,
    report: () => Promise.resolve({}),
    inquire: () => Promise.resolve({ kind: 'noResponse', why: 'silent' }),
  };
  const { app } = testApp({ port, diagnostics });
  const summary = async () => clusterSchema.parse(await (await app.request('/v1/cluster')).json());
  return { cluster: port.cluster, recorder: new EventRecorder(diagnostics), summary };
}

it('a cluster counts as having no backup location only if its nodes have said so', async () => {
  const { cluster, summary } = coordinator();
  expect((await summary()).noBackupLocation).toBe(true);
  const lastReport = nodeReport({ backup: { ...NO_BACKUPS, status: 'none' } });
  cluster.status.set(NODES[0] ?? '', { reachable: true, lastReport });
  expect((await summary()).noBackupLocation).toBeUndefined();
  cluster.status.clear();
  expect((await summary()).noBackupLocation).toBeUndefined();
});

it('for a minute after an outage of NATS, nodes that are missing count as reconnecting', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  const { cluster, recorder, summary } = coordinator();
  for (const connected of [true, false, true]) {
    cluster.connected = connected;
    vi.advanceTimersByTime(RECORDER_TICK_MS);
    await recorder.tick(Date.now());
  }
  expect((await summary()).busRecovering).toBeUndefined();
  cluster.status.clear();
  vi.advanceTimersByTime(59_000);
  expect((await summary()).busRecovering).toBe(true);
  vi.advanceTimersByTime(2_000);
  expect((await summary()).busRecovering).toBeUndefined();
  cluster.busFault = 'recovering';
  expect((await summary()).busRecovering).toBe(true);
});
