import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { AccessError, parseAccess } from '@circlet/shared/api/access-file.ts';
import { parseJsonText } from '@circlet/shared/api/json-text.ts';
import { EXIT } from '../output/exit-codes.ts';
import { Failure } from '../output/failure.ts';
import { sayWarning } from '../output/terminal.ts';
import { shellWord } from '../output/shell.ts';
import type { TokenEntry } from '../support/new-token.ts';
import { type Changes, jsonText, type SecretStore } from './secret-store.ts';

/** Where an overlay keeps its tokens: their hashes in the access file, and each token in a file for its holder. */
export const ACCESS = 'access.json';
const APPLICATIONS = 'applications';

export function tokensIn(store: SecretStore): TokenEntry[] {
  checkAccess(store.read(ACCESS), `${store.path(ACCESS)} is invalid`, (why) =>
    sayWarning(`${store.path(ACCESS)}: ${why}.`),
  );
  return (store.json(ACCESS) as { tokens: TokenEntry[] }).tokens;
}

export function tokenNamed(store: SecretStore, name: string): TokenEntry {
  const tokens = tokensIn(store);
  const entry = tokens.find((each) => each.name === name);
  if (entry !== undefined) return entry;
  const names = tokens.map((each) => each.name).join(', ');
  throw new Failure(`${store.path(ACCESS)} has no token "${name}". It has: ${names}.`, EXIT.failure);
}

export function withTokens(store: SecretStore, tokens: readonly TokenEntry[]): Changes {
  const text = jsonText({ ...(store.json(ACCESS) as object), tokens });
  checkAccess(text, 'the coordinators would refuse this');
  return { [ACCESS]: text };
}

export function checkAccess(text: string, consequence: string, tolerateRepeat?: (why: string) => void): void {
  try {
    parseAccess(text, tolerateRepeat);
  } catch (error) {
    throw error instanceof AccessError
      ? new Failure(`${consequence}: ${error.message}.`, EXIT.failure)
      : error;
  }
}

/** Says which tokens the second access file adds, removes and changes, as in "add shop and remove blog". */
export function effectOnTokens(oldText: string, newText: string): string {
  const before = new Map(tokensOf(oldText).map((entry) => [entry.name, entry]));
  const after = new Map(tokensOf(newText).map((entry) => [entry.name, entry]));
  const kept = [...after.keys()].filter((name) => before.has(name));
  const names = {
    add: [...after.keys()].filter((name) => !before.has(name)),
    remove: [...before.keys()].filter((name) => !after.has(name)),
    change: kept.filter((name) => !isDeepStrictEqual(before.get(name), after.get(name))),
  };
  const effects = Object.entries(names).filter(([, each]) => each.length > 0);
  return effects.map(([verb, each]) => `${verb} ${each.join(', ')}`).join(' and ') || 'change no token';
}

/** An invalid file has no tokens, so that it can still be compared and replaced. */
export function tokensOf(text: string): TokenEntry[] {
  try {
    // Coordinators accept a repeated field, so such a file has tokens.
    parseAccess(text, () => undefined);
  } catch (error) {
    if (error instanceof AccessError) return [];
    throw error;
  }
  return (parseJsonText(text) as { tokens?: TokenEntry[] }).tokens ?? [];
}

/** Whether this is the entry of secrets/token, which the backup job uses too. */
export function isOperators(store: SecretStore, { sha256, next }: TokenEntry): boolean {
  return (
    store.has('token') && [sha256, next?.sha256].includes(hash('sha256', store.read('token').trim(), 'hex'))
  );
}

/** The file of a token whose holder is outside Kubernetes. */
export function tokenFile(name: string): string {
  return `tokens/${encodeURIComponent(name)}.token`;
}

export function applicationFile(name: string): string {
  return `${APPLICATIONS}/${encodeURIComponent(name)}.json`;
}

/** A Secret in an application's namespace. It cannot be part of the overlay, which has one namespace. */
export interface Application {
  readonly file: string;
  readonly secret: {
    readonly apiVersion: 'v1';
    readonly kind: 'Secret';
    readonly metadata: { readonly name: string; readonly namespace: string };
    readonly stringData: Readonly<Record<string, string>>;
  };
}

/** The cluster's own Secrets begin with "circlet-" and never end so, in case the namespace is the same. */
export const applicationSecretName = (name: string): string => `${name}-circlet`;

export function applicationSecret(
  store: SecretStore,
  name: string,
  namespace: string,
  token: string,
): string {
  const secret: Application['secret'] = {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: applicationSecretName(name), namespace },
    stringData: {
      CIRCLET_URL: `${store.kustomization.hasComponent('https') ? 'https' : 'http'}://circlet.${store.namespace}.svc`,
      CIRCLET_TOKEN: token,
      'ca.crt': store.read('ca.crt'),
    },
  };
  return jsonText(secret);
}

export function applicationsIn(store: SecretStore): Application[] {
  return store
    .list(APPLICATIONS)
    .filter((name) => name.endsWith('.json'))
    .map((name) => {
      const file = `${APPLICATIONS}/${name}`;
      const secret = store.json(file) as Application['secret'] | null;
      if (secret?.metadata?.namespace === undefined || secret.stringData === undefined)
        throw new Failure(`${store.path(file)} is not a Secret that "grant" wrote.`, EXIT.failure);
      return { file, secret };
    });
}

export function applicationOf(store: SecretStore, name: string): Application | undefined {
  return applicationsIn(store).find(({ file }) => file === applicationFile(name));
}

export function withData(
  applications: readonly Application[],
  data: Readonly<Record<string, string>>,
): Changes {
  return Object.fromEntries(
    applications.map(({ file, secret }) => [
      file,
      jsonText({ ...secret, stringData: { ...secret.stringData, ...data } }),
    ]),
  );
}

/** The commands that bring the applications' Secrets among these changed files to their namespaces. */
export function applyCommands(store: SecretStore, changed: readonly string[]): string[] {
  return applicationsIn(store)
    .filter(({ file }) => changed.includes(file))
    .map(({ file }) => `kubectl apply -f ${shellWord(store.path(file))}`);
}

export function formatGrants(grants: TokenEntry['grants']): string {
  return grants.map(({ may, buckets }) => `${may.join()} on ${buckets.join()}`).join('; ');
}
