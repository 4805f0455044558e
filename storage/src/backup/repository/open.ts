import type { Ignored } from '@circlet/shared/config/ignored-settings.ts';
import { Directory } from './directory.ts';
import type { Repository } from './repository.ts';

const isUrl = (location: string): boolean => /^[a-z][a-z\d+.-]*:\/\//i.test(location);

/** Opens a directory or an `s3://` URL. Only the latter loads the S3 library. */
export async function openRepository(
  location: string,
  env = process.env,
  warn = warnOnce,
): Promise<Repository> {
  if (!isUrl(location)) return new Directory(location);
  const { openS3 } = await import('./s3.ts');
  const { unusableProxiesIn } = await import('./s3-network.ts');
  for (const ignored of unusableProxiesIn(env)) warn(ignored);
  return openS3(location, env);
}

/** A command can open several locations. */
const warned = new Set<string>();

function warnOnce({ setting, why }: Ignored): void {
  if (!warned.has(setting)) process.stderr.write(`warning: ${setting} is ignored: ${why}\n`);
  warned.add(setting);
}

/** Returns the variables for the source of a restore. If any `RESTORE_AWS_*` is set, those replace all `AWS_*`. */
export function sourceEnvironment(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const variables = Object.entries(env);
  if (!variables.some(([name, value]) => name.startsWith('RESTORE_AWS_') && value !== '')) return env;
  const renamed = variables
    .filter(([name]) => !name.startsWith('AWS_'))
    .map(([name, value]) => [name.replace(/^RESTORE_AWS_/, 'AWS_'), value] as const);
  return Object.fromEntries(renamed);
}
