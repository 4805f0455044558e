import { refusalOfNodes } from '../backups/offline/s3-settings.ts';
import { variablesIn } from './cluster/layout.ts';

/** Returns why a node would refuse or misread an s3.env. It quotes no value, and sends no request. */
export async function problemOfS3Env(text: string): Promise<string | undefined> {
  const seen = new Set<string>();
  for (const [i, line] of text.split(/\r?\n/).entries()) {
    if (/^\s*($|#)/.test(line)) continue;
    const [[name, value] = []] = Object.entries(variablesIn(line));
    if (name === undefined || value === undefined) return `line ${i + 1} is not NAME=VALUE`;
    if (seen.has(name)) return `line ${i + 1} sets ${name} a second time`;
    seen.add(name);
    const slip = SLIPS.find(([pattern]) => pattern.test(value))?.[1];
    if (slip !== undefined) return `in line ${i + 1}, the nodes would take ${slip} for a part of ${name}`;
  }
  return await refusalOfNodes(variablesIn(text));
}

/** What a shell would remove, but Kubernetes does not. */
const SLIPS = [
  [/^["']/, 'the quotes'],
  [/\s#/, 'the comment'],
  [/^\s|\s$/, 'the space around the value'],
] as const;
