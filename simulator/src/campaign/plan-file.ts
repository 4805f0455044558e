import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Plan } from '../swarm/plan.ts';

export function writePlan(path: string, plan: Plan): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `${JSON.stringify(plan, undefined, 2)}\n`);
}

export function readPlan(path: string): Plan {
  const plan = parse(path, textOf(path));
  const missing = ['seed', 'shape', 'network', 'steps', 'busyMs'].filter((name) => !(name in plan));
  if (missing.length > 0) {
    throw new Error(`${path} has no ${missing.join(', ')}: give a file that --minimise wrote.`);
  }
  const wrong = [
    ...COUNTS.filter((name) => !(plan.shape[name] >= 1)).map((name) => `shape.${name}`),
    ...NON_NEGATIVE.filter((name) => !(plan.shape[name] >= 0)).map((name) => `shape.${name}`),
    ...NETWORK.filter((name) => !(plan.network[name] >= 0)).map((name) => `network.${name}`),
  ];
  if (wrong.length > 0) {
    throw new Error(`${path} has invalid ${wrong.join(', ')}: give a file that --minimise wrote.`);
  }
  return plan;
}

/** Fields that must be at least 1. Otherwise a run would hang or crash instead of reporting a violation. */
const COUNTS = ['storage', 'coordinators', 'zones', 'replicas', 'vnodes', 'keys', 'clients'] as const;
const NON_NEGATIVE = [
  'spares',
  'hintKeysMax',
  'hintBytesMax',
  'siblingsMax',
  'requestsMax',
  'wallSkewMs',
  'drift',
] as const;
const NETWORK = ['hopMs', 'loss', 'duplicate', 'delay', 'delayMs'] as const;

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    throw new Error(
      `${path} cannot be read (${(error as NodeJS.ErrnoException).code}): check the path that --minimise printed.`,
      {
        cause: error,
      },
    );
  }
}

/** JSON drops `undefined` fields, which is harmless: a missing field reads as `undefined`. */
function parse(path: string, text: string): Plan {
  try {
    return Object(JSON.parse(text)) as Plan;
  } catch (error) {
    throw new Error(`${path} is not JSON: give a file that --minimise wrote.`, { cause: error });
  }
}
