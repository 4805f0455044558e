import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { vi } from 'vitest';
import { NAMESPACE, ROOT, WORK } from './settings.ts';

const PRELUDE = `set -eo pipefail
circlet() { node "$CIRCLET_BIN" "$@"; }
trap 'jobs -p | xargs -r kill 2>/dev/null || true' EXIT`;

/** Runs a script in the directory that holds the overlay, and ends its background jobs. Throws if it fails. */
export async function sh(script: string, input = ''): Promise<string> {
  const env = { ...process.env, CIRCLET_BIN: join(ROOT, 'cli/bin/circlet.mjs') };
  const child = spawn('bash', ['-c', `${PRELUDE}\n${script}`], { cwd: WORK, env });
  child.stdin.end(input || undefined);
  const [stdout, stderr, [status]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'close'),
  ]);
  if (status !== 0) throw new Error(`exit code ${status} of:\n${script}\n${stdout}${stderr}`);
  return stdout.trim();
}

export const kubectl = (args: string, input?: string) => sh(`kubectl -n ${NAMESPACE} ${args}`, input);

/**
 * Returns the one block of commands or YAML on a page of the manual that contains `part`, for the tests' namespace.
 * `changes` replace what a reader would replace, such as `NODE`.
 */
export function commands(
  part: string,
  changes: Readonly<Record<string, string>> = {},
  page = 'kubernetes',
): string {
  const markdown = readFileSync(join(ROOT, `docs/operations/${page}.md`), 'utf8');
  const blocks = Array.from(markdown.matchAll(/```(sh|yaml|console)\n(.*?)```/gs), ([, kind, block = '']) =>
    kind === 'console' ? (block.match(/(?<=^\$ ).*\n/gm) ?? []).join('') : block,
  );
  const [found, ...others] = blocks.filter((block) => block.includes(part));
  if (found === undefined || others.length > 0)
    throw new Error(`${page}.md must have exactly one block with "${part}"`);
  return Object.entries(changes).reduce(
    (script, [from, to]) => {
      if (!script.includes(from)) throw new Error(`the block with "${part}" in ${page}.md lacks "${from}"`);
      return script.replaceAll(from, to);
    },
    found.replaceAll('-n circlet ', `-n ${NAMESPACE} `),
  );
}

/** Runs a block of the manual; see {@link commands}. */
export const manual = (...block: Parameters<typeof commands>) => sh(commands(...block));

/**
 * Deletes a namespace, if it exists. Kubernetes looks at it again after half of its pods' grace period, which is hours
 * for storage, or at its resync every five minutes. The manual's annotation makes it look at once.
 */
export async function deleteNamespace(namespace: string): Promise<void> {
  await sh(`kubectl delete namespace --ignore-not-found --wait=false ${namespace}`);
  await vi.waitUntil(async () => (await sh(`kubectl -n ${namespace} get pods -o name`)) === '', {
    timeout: 90_000,
    interval: 1_000,
  });
  const annotate = commands('emptied', { 'namespace circlet': `namespace ${namespace}` }).trim();
  // The annotation fails if the namespace has gone by itself.
  await sh(`${annotate} || ! kubectl get namespace ${namespace}
    kubectl wait --for=delete --timeout=90s namespace/${namespace}`);
}
