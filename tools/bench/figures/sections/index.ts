import type { Section } from '../section.ts';
import { calls } from './calls.ts';
import { client } from './client.ts';
import { cost } from './cost.ts';
import { disks } from './disks.ts';
import { failure } from './failure.ts';
import { idle } from './idle.ts';
import { neighbours } from './neighbours.ts';
import { restart } from './restart.ts';
import { rollout } from './rollout.ts';
import { scaling } from './scaling.ts';
import { slow } from './slow.ts';
import { transactions } from './transactions.ts';

/** In the order of the page. */
export const SECTIONS: readonly Section[] = [
  slow,
  failure,
  restart,
  rollout,
  neighbours,
  scaling,
  cost,
  transactions,
  calls,
  client,
  idle,
  disks,
];
