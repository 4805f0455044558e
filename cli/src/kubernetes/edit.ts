import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { streamText } from '@circlet/shared/io/bounded-text.ts';
import { parseSecrets, SecretsError } from '@circlet/shared/io/secrets.ts';
import { EXIT } from '../output/exit-codes.ts';
import { Failure, fileFailure } from '../output/failure.ts';
import { say } from '../output/terminal.ts';
import type { TokenEntry } from '../support/new-token.ts';
import { clusterIdOf, S3_ENV } from './cluster/layout.ts';
import { readText } from './files.ts';
import { awaitAccess } from './in-force.ts';
import { openSecrets } from './open-secrets.ts';
import { problemOfS3Env } from './s3-env.ts';
import type { SecretStore } from './secret-store.ts';
import { ACCESS, checkAccess, effectOnTokens, isOperators, tokensOf } from './tokens.ts';

const REFUSED = 'nothing was changed';

/** `circlet kubernetes edit`: replaces one file in the cluster's Secrets, from an editor or from stdin. */
export async function editSecret(directory: string, name: string): Promise<void> {
  const store = openSecrets(directory);
  const before = textOf(store, name);
  const save = async (text: string): Promise<void> => {
    if (text === before) return say(`${name} is unchanged.`);
    if (name === ACCESS) checkTokens(store, text, before);
    else await check(name, text, before);
    store.reload();
    if (textOf(store, name) !== before)
      throw new Failure(`${REFUSED}, because another command has changed ${name}.`, EXIT.failure);
    store.change({ [name]: text });
    if (name !== ACCESS) return say('Pods that use it restart in turn.');
    say(`The new file makes the coordinators ${effectOnTokens(before, text)}.`);
    await awaitAccess(store);
  };
  if (!process.stdin.isTTY) return await save(await readStdin());

  const folder = mkdtempSync(join(tmpdir(), 'circlet-edit-'));
  const draft = join(folder, name);
  writeFileSync(draft, before, { mode: 0o600 });
  try {
    const editor = process.env['KUBE_EDITOR'] || process.env['EDITOR'] || 'vi';
    if (spawnSync(`${editor} "${draft}"`, { shell: true, stdio: 'inherit' }).status !== 0)
      throw new Failure(`${REFUSED}, because ${editor} failed.`, EXIT.failure);
    await save(readText(draft));
  } catch (error) {
    say(`Your text is in ${draft}.`);
    throw error;
  }
  rmSync(folder, { recursive: true });
}

const textOf = (store: SecretStore, name: string): string => (store.has(name) ? store.read(name) : '');

function checkTokens(store: SecretStore, text: string, before: string): void {
  checkAccess(text, `${REFUSED}, because the coordinators would refuse this`);
  const hasOperators = (tokens: TokenEntry[]): boolean => tokens.some((entry) => isOperators(store, entry));
  if (hasOperators(tokensOf(before)) && !hasOperators(tokensOf(text)))
    throw new Failure(
      `${REFUSED}, because this would ${effectOnTokens(before, text)}, and lock out the operator's token, which the backup job uses too. Give the whole file, or use "grant", "revoke" or "rotate".`,
      EXIT.failure,
    );
}

async function check(name: string, text: string, before: string): Promise<void> {
  const problem = name === S3_ENV ? await problemOfS3Env(text) : problemOfSecretsFile(text, before);
  if (problem !== undefined) throw new Failure(`${REFUSED}: ${problem}.`, EXIT.failure);
}

function problemOfSecretsFile(text: string, before: string): string | undefined {
  try {
    parseSecrets(text, 'cluster');
    return clusterIdOf(text) === clusterIdOf(before) ? undefined : 'the cluster key cannot change';
  } catch (error) {
    if (error instanceof SecretsError) return error.message;
    throw error;
  }
}

async function readStdin(): Promise<string> {
  try {
    return await streamText(process.stdin);
  } catch (error) {
    throw fileFailure('read standard input', error);
  }
}
