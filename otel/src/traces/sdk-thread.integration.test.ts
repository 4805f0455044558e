import { SpanKind } from '@opentelemetry/api';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { exportTo, startReceiver } from '@circlet/cluster/testing/trace-receiver.ts';
import { ReceivedTraces } from '@circlet/cluster/testing/received-traces.ts';
import { SdkThread } from './sdk-thread.ts';
import { begin } from './span.ts';

const WITHIN_MS = 20_000;

/** Starts an SDK thread that exports only when a batch is full or the thread is stopped. */
async function started(env: NodeJS.ProcessEnv = {}) {
  const store = new ReceivedTraces(10_000);
  const receiver = await startReceiver(store);
  const warn = vi.fn<(...line: unknown[]) => void>();
  const quiet = {
    OTEL_METRICS_EXPORTER: 'none',
    OTEL_LOGS_EXPORTER: 'none',
    OTEL_BSP_SCHEDULE_DELAY: '600000',
  };
  const thread = new SdkThread({ ...exportTo(receiver), ...quiet, ...env }, { warn });
  onTestFinished(async () => {
    await thread.stop(WITHIN_MS);
    receiver.close();
  });
  const end = (count: number) => {
    for (let i = 1; i <= count; i++)
      thread.end(
        begin(
          's',
          SpanKind.INTERNAL,
          { traceId: `${i}`.padStart(32, '0') },
          { word: 'whole', none: undefined },
        ),
      );
  };
  return {
    thread,
    end,
    arrived: () => store.all().flat(),
    warned: () => warn.mock.calls.map(([, event]) => event),
  };
}

describe('the SDK thread', { timeout: 3 * WITHIN_MS }, () => {
  it('the SDK thread exports a whole burst, and flushes the remainder when it stops', async () => {
    const { thread, end, arrived, warned } = await started();
    end(6_000);
    expect(await thread.isOn).toBe(true);
    await thread.stop(WITHIN_MS);
    expect(arrived()).toHaveLength(6_000);
    expect(warned()).toEqual([]);
  });

  it('spans beyond the queue limit are dropped with a single warning', async () => {
    const { thread, end, arrived, warned } = await started({ OTEL_BSP_MAX_QUEUE_SIZE: '10' });
    end(100);
    await thread.stop(WITHIN_MS);
    expect(arrived()).toHaveLength(10);
    expect(warned()).toEqual(['spans_not_sent']);
    expect([-3_600_000, 0, 3_600_000].map((ms) => thread.mayHaveLost(performance.now() + ms))).toEqual([
      false,
      true,
      false,
    ]);
  });

  it('exported spans free their space in the queue', async () => {
    const { end, arrived } = await started({ OTEL_BSP_MAX_QUEUE_SIZE: '40' });
    for (const total of [40, 80, 120]) {
      end(40);
      await vi.waitFor(() => expect(arrived()).toHaveLength(total), WITHIN_MS);
    }
  });

  it('span times follow the wall clock, even after it is stepped', async () => {
    const { thread, end, arrived } = await started();
    const wallMs = Date.now() + 3_600_000;
    const now = vi.spyOn(Date, 'now').mockReturnValue(wallMs);
    end(1);
    const stopped = thread.stop(WITHIN_MS);
    now.mockRestore();
    await stopped;
    expect(Math.abs((arrived()[0]?.startMs ?? 0) - wallMs)).toBeLessThan(5_000);
  });

  it.each([{ OTEL_TRACES_EXPORTER: 'none' }, { OTEL_SDK_DISABLED: 'TRUE' }])(
    'tracing is off with %j',
    async (env) => {
      const { thread } = await started(env);
      expect(await thread.isOn).toBe(false);
    },
  );

  it.each([
    [{}, 'whole'],
    [{ OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT: '3' }, 'who'],
  ])('only defined attributes are exported, within the limits %j', async (env, word) => {
    const { thread, end, arrived } = await started(env);
    end(1);
    await thread.stop(WITHIN_MS);
    expect(arrived()[0]?.attributes).toStrictEqual({ word });
  });

  it('an unknown sampler causes a warning', async () => {
    const { warned } = await started({ OTEL_TRACES_SAMPLER: 'sometimes' });
    expect(warned()).toEqual(['sampler_not_understood']);
  });
});
