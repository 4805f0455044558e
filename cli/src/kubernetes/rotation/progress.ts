import { shellWord } from '../../output/shell.ts';
import type { SecretStore } from '../secret-store.ts';

export const PROGRESS = 'rotation.json';

/** How far the one rotation of an overlay has come. */
export interface Progress {
  readonly what: string;
  /** The name of the token, if one is rotated. */
  readonly name: string | undefined;
  /** The step that was last written, from 1, and the files that it changed. */
  readonly step: number;
  readonly changed: readonly string[];
  /** The new secrets, which the steps put in place. */
  readonly fresh: unknown;
}

export function progressIn(store: SecretStore): Progress | undefined {
  return store.has(PROGRESS) ? (store.json(PROGRESS) as Progress) : undefined;
}

export function continueCommand({ directory }: SecretStore): string {
  return `circlet kubernetes rotate ${shellWord(directory)} --continue`;
}

export function unfinished(store: SecretStore, { what, name, step }: Progress): string {
  return `the rotation of ${name ?? what} is at step ${step}. Finish it with: ${continueCommand(store)}`;
}
