import { describe, expect, it } from 'vitest';
import { Latencies } from './latency.ts';

const after = (...samples: readonly number[]) => {
  const latencies = new Latencies();
  for (const ms of samples) latencies.add(ms);
  return latencies;
};
const upTo = (n: number) => Array.from({ length: n }, (_, i) => i + 1);

describe('node latencies', () => {
  it('a latency quantile is the assumed value until there are 16 samples', () => {
    expect(after(...upTo(15)).quantile(0.5, 99)).toBe(99);
    expect(after(...upTo(16)).quantile(0.5, 99)).toBe(9);
  });

  it('latency quantiles do not depend on the order of the samples', () => {
    const latencies = after(...upTo(100).toReversed());
    expect(latencies.quantile(0, 0)).toBe(1);
    expect(latencies.quantile(0.5, 0)).toBe(51);
    expect(latencies.quantile(0.95, 0)).toBe(96);
    expect(latencies.quantile(0.999, 0)).toBe(100);
  });

  it('latency quantiles use only the last 256 samples', () => {
    const latencies = after(
      ...Array.from({ length: 256 }, () => 1_000),
      ...Array.from({ length: 256 }, () => 1),
    );
    expect(latencies.quantile(0.999, 0)).toBe(1);
  });

  it('cached latency quantiles are refreshed once a quarter of the samples are new', () => {
    const latencies = after(...Array.from({ length: 100 }, () => 1));
    expect(latencies.quantile(0.5, 0)).toBe(1);
    for (let i = 0; i < 25; i++) latencies.add(50);
    expect(latencies.quantile(0.9, 0)).toBe(50);
  });

  it('a latency sample outlives one aging, and leaves at the second', () => {
    const latencies = after(...upTo(100));
    latencies.age();
    for (let i = 0; i < 20; i++) latencies.add(1);
    expect(latencies.quantile(1, 0)).toBe(100);
    latencies.age();
    expect(latencies.quantile(1, 0)).toBe(1);
  });

  it('a node that is no longer asked keeps its last 16 latencies, which are not recent', () => {
    const latencies = after(...upTo(260));
    latencies.age();
    expect(latencies.isRecent).toBe(true);
    latencies.age();
    expect(latencies.isRecent).toBe(false);
    expect([0, 1].map((q) => latencies.quantile(q, 0))).toEqual([245, 260]);
  });
});
