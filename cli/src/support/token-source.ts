import { existsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { ConnectOptions } from '@circlet/client/index.ts';
import { fileText } from '@circlet/shared/io/bounded-text.ts';
import { Failure, fileFailure, usageFailure } from '../output/failure.ts';
import { sayWarning } from '../output/terminal.ts';
import { checkStdinUse } from './stdin.ts';
import { TokenPipe } from './token-pipe.ts';

export type Credentials = Pick<ConnectOptions, 'token' | 'transport'>;

/** By path. A pipe gives its token to one reader, and a command can have several clients. */
const pipes = new Map<string, TokenPipe>();

/** Returns the options with which a client sends the token, or throws if the file holds none. */
export function credentialsFrom({
  tokenFile: path,
  connection,
}: {
  readonly tokenFile?: string;
  readonly connection?: { readonly token: string };
}): Credentials {
  if (path === undefined) return { token: process.env['CIRCLET_TOKEN']?.trim() || connection?.token };
  checkStdinUse(path, 'token');
  const known = pipes.get(path);
  if (known !== undefined) return known.credentials;
  const token = tokenIn(path);
  if (statSync(path, { throwIfNoEntry: false })?.isFile()) return { token: following(path, token) };
  const pipe = new TokenPipe(path, token);
  pipes.set(path, pipe);
  return pipe.credentials;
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
    text = fileText(path).trim();
  } catch (error) {
    const failure = fileFailure(`read the token in ${isSurelyPath(path) ? path : 'the given file'}`, error);
    if (isSurelyPath(path)) throw failure;
    const advice =
      '--token-file and CIRCLET_TOKEN_FILE take a path. The token itself goes into CIRCLET_TOKEN.';
    throw new Failure(`${failure.message} ${advice}`, failure.exit);
  }
  if (!/^[\x21-\x7e]+$/.test(text))
    throw usageFailure(`${path} does not contain a token: expected one line without spaces.`);
  return text;
}

/** What was given as a path may be the token itself, which no message may show. A token can contain slashes. */
function isSurelyPath(path: string): boolean {
  const directory = dirname(path);
  return existsSync(path) || (directory !== '.' && directory !== '/' && existsSync(directory));
}
