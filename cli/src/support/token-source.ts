import { readFileSync, statSync } from 'node:fs';
import { Failure, fileFailure, usageFailure } from '../output/failure.ts';
import { sayWarning } from '../output/terminal.ts';
import { checkStdinUse } from './stdin.ts';

export type TokenSource = string | (() => string) | undefined;

/** By path. A pipe gives its token only once, and a command can have several clients. */
const pipedTokens = new Map<string, string>();

/** Returns the `token` for a client, or throws if the file holds none. An empty CIRCLET_TOKEN counts as none. */
export function tokenFrom({ tokenFile: path }: { readonly tokenFile?: string }): TokenSource {
  if (path === undefined) return process.env['CIRCLET_TOKEN']?.trim() || undefined;
  checkStdinUse(path, 'token');
  const token = pipedTokens.get(path) ?? tokenIn(path);
  if (statSync(path, { throwIfNoEntry: false })?.isFile()) return following(path, token);
  pipedTokens.set(path, token);
  return token;
}

/** Reads the file for each request, because a command can outlast a token. While a shell rewrites the file, it is empty. */
function following(path: string, first: string): () => string {
  let token = first;
  let hasWarned = false;
  return () => {
    try {
      token = tokenIn(path);
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      if (!hasWarned) sayWarning(`${error.message} The last token stays in use.`);
      hasWarned = true;
    }
    return token;
  };
}

function tokenIn(path: string): string {
  let text: string;
  try {
    text = readFileSync(path, 'utf8').trim();
  } catch (error) {
    throw fileFailure(`read the token in ${path}`, error);
  }
  if (!/^[\x21-\x7e]+$/.test(text))
    throw usageFailure(`${path} does not contain a token: expected one line without spaces.`);
  return text;
}
