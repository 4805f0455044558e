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

  it('cached latency quantiles are refreshed once 64 new samples have arrived', () => {
    const latencies = after(...Array.from({ length: 100 }, () => 1));
    expect(latencies.quantile(0.5, 0)).toBe(1);
    for (let i = 0; i < 200; i++) latencies.add(50);
    expect(latencies.quantile(0.5, 0)).toBe(50);
  });
});
