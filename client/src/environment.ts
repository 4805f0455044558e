interface Settings {
  readonly url?: readonly string[];
  readonly token?: string | (() => string) | undefined;
}

/** Reads the variables that the command line and the other clients read. Returns nothing in a runtime without them. */
export function fromEnvironment(): Settings {
  const host: { process?: Partial<NodeJS.Process> } = globalThis;
  const { env, getBuiltinModule: load } = host.process ?? {};
  if (env === undefined) return {};
  const url = (env['CIRCLET_URL'] || 'http://127.0.0.1:8080').split(',');
  const file = env['CIRCLET_TOKEN_FILE'];
  // The file is read for each attempt, because tokens rotate.
  if (file && load) return { url, token: () => load('node:fs').readFileSync(file, 'utf8').trim() };
  return { url, token: env['CIRCLET_TOKEN']?.trim() || undefined };
}
