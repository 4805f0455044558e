import type { Expiry } from '@circlet/client/index.ts';
import { formatDuration } from './duration.ts';
import { say, sayRaw, stderrIsTerminal } from './terminal.ts';

/** Tells a person when a key expires. Scripts get that from `-o json`, and nothing on stderr. */
export function noteExpiry({ ttlSeconds, expiresAt }: Partial<Expiry>, isMidLine = false): void {
  if (ttlSeconds === undefined || !stderrIsTerminal()) return;
  if (isMidLine) sayRaw('\n');
  const instant = expiresAt === undefined ? '' : `, at ${expiresAt}`;
  say(`The key expires in ${formatDuration(ttlSeconds * 1000)}${instant}.`);
}
