import type { Section } from '../section.ts';
import { background } from './background.ts';
import { cost } from './cost.ts';
import { failure } from './failure.ts';
import { growth } from './growth.ts';
import { largeStores } from './large-stores.ts';
import { latency } from './latency.ts';
import { messages } from './messages.ts';
import { neighbours } from './neighbours.ts';
import { overload } from './overload.ts';
import { scaling } from './scaling.ts';
import { watches } from './watches.ts';

/** In the order of the page. */
export const SECTIONS: readonly Section[] = [
  scaling,
  growth,
  failure,
  neighbours,
  overload,
  latency,
  cost,
  watches,
  largeStores,
  background,
  messages,
];
