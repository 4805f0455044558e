import { moduleLoader } from './node-modules.ts';

interface Settings {
  readonly url?: readonly string[];
  readonly token?: string | (() => string) | undefined;
}

/** Reads the variables that the command line and the other clients read. Returns nothing in a runtime without them. */
export function fromEnvironment(): Settings {
  const host: { process?: Partial<NodeJS.Process> } = globalThis;
  const env = host.process?.env;
  if (env === undefined) return {};
  const url = (env['CIRCLET_URL'] || 'http://127.0.0.1:8080').split(',');
  const file = env['CIRCLET_TOKEN_FILE'];
  const load = file ? moduleLoader() : undefined;
  if (file && load) return { url, token: following(() => load('node:fs').readFileSync(file, 'utf8')) };
  return { url, token: env['CIRCLET_TOKEN']?.trim() || undefined };
}

/** Reads the file for each attempt, because tokens rotate. `COMMAND > FILE` leaves it empty for a moment, so the last token stays. */
function following(read: () => string): () => string {
  let token = '';
  return () => {
    try {
      token = read().trim() || token;
    } catch (error) {
      // Node's error quotes the variable, which may hold the token itself by mistake.
      const { code } = error as NodeJS.ErrnoException;
      // oxlint-disable-next-line preserve-caught-error
      throw Object.assign(new Error(`CIRCLET_TOKEN_FILE names no file that can be read (${code}).`), {
        code,
      });
    }
    return token;
  };
}
