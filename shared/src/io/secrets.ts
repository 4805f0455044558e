import { hkdfSync, randomBytes } from 'node:crypto';
import type { Ignored } from '../config/ignored-settings.ts';
import { type SipKey, sipKey } from '../hash/siphash.ts';
import { fileText } from './bounded-text.ts';
import { fileCause } from './file-errors.ts';

/**
 * The cluster's secrets, read from a file with one key per line:
 *
 *     cluster 9f86d081884c7d659a2feaa0c55ad015           keys digests and founding; can never be changed
 *     context k2 60303ae22b998861bce3b28f33eec1be sign   signs causal contexts
 *     context k1 fd61a03af4f77d870fc21e05e7e80095        still verifies them
 *
 * Exactly one context key signs. To rotate, add the new key without `sign` everywhere, then move `sign` to
 * it, and keep the old one for as long as clients hold contexts: at least 30 days (rule 18).
 */
export interface Secrets {
  readonly clusterKey: SipKey;
  readonly contextKeys: ReadonlyMap<string, SipKey>;
  /** The id of the context key that signs. */
  readonly signWith: string;
}

export class SecretsError extends Error {
  override name = 'SecretsError';
}

/** Earlier releases took the last of two cluster keys, so a process still starts with it, and reports the other as `ignored`. */
export function readSecrets(path: string): Secrets & { readonly ignored: readonly Ignored[] } {
  let text: string;
  try {
    text = fileText(path);
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? String(error.code) : 'unreadable';
    const why = code === 'ENOENT' ? 'create it, or name another' : fileCause(error);
    throw new SecretsError(`cannot read the secrets file ${path} (${code}): ${why}`);
  }
  const ignored: Ignored[] = [];
  return { ...parseSecrets(text, path, (line) => ignored.push(line)), ignored };
}

export function parseSecrets(text: string, path: string, tolerateRepeat?: (line: Ignored) => void): Secrets {
  if (text.slice(0, 4).includes('\0'))
    throw new SecretsError(`${path}: it seems to be UTF-16, so save it as UTF-8`);
  let cluster: { readonly key: Uint8Array; readonly where: string } | undefined;
  const contextKeys = new Map<string, SipKey>();
  let signWith: string | undefined;
  text.split('\n').forEach((line, i) => {
    const words = line.trim().split(/\s+/);
    const where = `${path}:${i + 1}`;
    if (words[0] === '' || words[0]?.startsWith('#')) return;
    if (words[0] === 'cluster' && words.length === 2) {
      const key = hex(words[1], where);
      if (cluster !== undefined && Buffer.compare(cluster.key, key) !== 0) {
        const why = `line ${i + 1} has another cluster key, and only the last counts`;
        if (tolerateRepeat === undefined) throw new SecretsError(`${cluster.where}: ${why}`);
        tolerateRepeat({ setting: cluster.where, why });
      }
      cluster = { key, where };
    } else if (
      words[0] === 'context' &&
      (words.length === 3 || (words.length === 4 && words[3] === 'sign'))
    ) {
      const id = words[1] ?? '';
      if (!KEY_ID.test(id)) throw new SecretsError(`${where}: a context key id is 1 to 8 letters and digits`);
      if (contextKeys.has(id)) throw new SecretsError(`${where}: the context key ${id} is there twice`);
      contextKeys.set(id, derive(hex(words[2], where), 'context'));
      if (words.length === 3) return;
      if (signWith !== undefined) throw new SecretsError(`${where}: ${ONE_SIGNS}, not 2`);
      signWith = id;
    } else {
      const advice = line.includes('#') ? '; a comment needs a line of its own' : '';
      throw new SecretsError(`${where}: expected "cluster HEX" or "context ID HEX [sign]"${advice}`);
    }
  });
  if (cluster === undefined) throw new SecretsError(`${path}: the line "cluster HEX" is missing`);
  if (signWith === undefined) throw new SecretsError(`${path}: ${ONE_SIGNS}, not 0`);
  return { clusterKey: derive(cluster.key, 'cluster'), contextKeys, signWith };
}

/** Returns the text of a new secrets file. */
export function newSecrets(): string {
  return `# Circlet secrets: keep private, give the same file to every process of the cluster\ncluster ${newKey()}\ncontext k1 ${newKey()} sign\n`;
}

function newKey(): string {
  return randomBytes(32).toString('hex');
}

const ONE_SIGNS = 'exactly one context key must be marked "sign"';
const KEY_ID = /^[A-Za-z0-9]{1,8}$/;

function hex(text: string | undefined, where: string): Uint8Array {
  if (text === undefined || !/^(?:[0-9a-f]{2}){16,64}$/i.test(text)) {
    throw new SecretsError(`${where}: a key is 16 to 64 bytes in hex (openssl rand -hex 32)`);
  }
  return Buffer.from(text, 'hex');
}

function derive(secret: Uint8Array, use: string): SipKey {
  return sipKey(new Uint8Array(hkdfSync('sha256', secret, '', `circlet ${use}`, 16)));
}
