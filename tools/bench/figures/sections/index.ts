import type { Section } from '../section.ts';
import { cost } from './cost.ts';
import { disks } from './disks.ts';
import { failure } from './failure.ts';
import { neighbours } from './neighbours.ts';
import { restart } from './restart.ts';
import { rollout } from './rollout.ts';
import { scaling } from './scaling.ts';

/** In the order of the page. */
export const SECTIONS: readonly Section[] = [cost, scaling, disks, failure, restart, rollout, neighbours];
