import { cpuUs } from '../runner/cpu.ts';
import { print } from '../runner/report.ts';
import type { Target } from './target.ts';

/** A JVM is warm once its compilers take less than this share of its CPU. */
const WARM_COMPILER_SHARE = 0.05;
const CHEAPER = 0.93;
const PASSES_MAX = 10;

/** Runs `pass` once, and on a JVM again until its code is compiled. */
export async function untilCompiled(target: Target, pass: () => Promise<void>): Promise<void> {
  const { servers, compilerCpuUs } = target;
  if (compilerCpuUs === undefined) return await pass();
  const pids = Object.values(servers).flat();
  for (let passes = 0; passes < PASSES_MAX; passes++) {
    const [compilerUs, allUs] = [compilerCpuUs(), cpuUs(pids)];
    await pass();
    const share = (compilerCpuUs() - compilerUs) / (cpuUs(pids) - allUs);
    print(`${target.name} spent ${(100 * share).toFixed(0)} % of that CPU on compiling`);
    if (share < WARM_COMPILER_SHARE) return;
  }
  print(`${target.name} is not warm yet, so its figures are too high: raise --operations or --warm-up.`);
}

/** V8 goes on compiling for tens of thousands of requests, so this runs `pass` until two in a row are no cheaper. */
export async function untilSteady({ name, servers }: Target, pass: () => Promise<void>): Promise<void> {
  const pids = Object.values(servers).flat();
  let [leastUs, steadyPasses] = [Number.POSITIVE_INFINITY, 0];
  for (let passes = 0; passes < PASSES_MAX; passes++) {
    const beforeUs = cpuUs(pids);
    await pass();
    const us = cpuUs(pids) - beforeUs;
    steadyPasses = us < CHEAPER * leastUs ? 0 : steadyPasses + 1;
    if (steadyPasses === 2) return;
    leastUs = Math.min(leastUs, us);
  }
  print(`${name} is not warm yet, so its figures are too high: raise --operations.`);
}
