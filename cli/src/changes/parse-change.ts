import type { ChangeRequest } from '@circlet/shared/api/changes.ts';
import { usageFailure } from '../output/failure.ts';

/**
 * Parses and validates a topology change given on the command line: `join n4 n5`, `replace n1 n4`,
 * `weight n2=3`, `replicas 5`.
 */
export const VERBS = ['join', 'leave', 'remove', 'replace', 'weight', 'replicas'] as const;
export type Verb = (typeof VERBS)[number];

const NAME = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/;
const NAMES_MAX = 32;
const WEIGHT_MAX = 64;
const REPLICAS_MAX = 7;

export function changeFrom(verb: Verb, words: readonly string[]): ChangeRequest {
  if (verb === 'weight') return weightFrom(words);
  if (verb === 'replicas') return replicasFrom(words);
  const names = words.map(checkedName);
  const duplicate = names.find((name, i) => names.indexOf(name) !== i);
  if (duplicate !== undefined) throw usageFailure(`"${duplicate}" is named twice: name each node once.`);
  if (verb === 'replace' && names.length !== 2)
    throw usageFailure('replace takes two names: the old member and the new node.');
  if (names.length === 0) throw usageFailure(`${verb} takes the names of the nodes: "${verb} storage-3".`);
  if (names.length > NAMES_MAX)
    throw usageFailure(`${names.length} names are too many: ${verb} at most ${NAMES_MAX} at once.`);
  return { verb, names };
}

function weightFrom(words: readonly string[]): ChangeRequest {
  const [word = ''] = words;
  const [, name = '', weightText = ''] = /^([^=]*)=(\d{1,3})$/.exec(word) ?? [];
  const weight = Number(weightText);
  if (words.length !== 1 || weight < 1 || weight > WEIGHT_MAX)
    throw usageFailure(`weight takes NAME=N, with N from 1 to ${WEIGHT_MAX}: "weight storage-0=2".`);
  return { verb: 'weight', names: [checkedName(name)], weight };
}

function replicasFrom(words: readonly string[]): ChangeRequest {
  const text = words.join(' ');
  const replicas = /^\d+$/.test(text) ? Number(text) : 0;
  if (replicas < 1 || replicas > REPLICAS_MAX)
    throw usageFailure(`replicas takes the new N, a whole number from 1 to ${REPLICAS_MAX}: "replicas 3".`);
  return { verb: 'replicas', replicas };
}

function checkedName(name: string): string {
  if (NAME.test(name)) return name;
  throw usageFailure(`"${name}" is not a valid node name: use lower-case letters, digits and dashes.`);
}
