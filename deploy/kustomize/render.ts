import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseDocument } from 'yaml';

/**
 * `npm run k8s:render -- production` prints what `kubectl apply -k` would apply.
 * `npm run k8s:render` writes every overlay to `rendered/`, so that a diff shows the effect of a change.
 */
const HERE = import.meta.dirname;
export const OVERLAYS = readdirSync(join(HERE, 'overlays'));

/** Renders an overlay, with `components` appended to its own. */
export function render(overlay: string, components: readonly string[] = []): string {
  const copy = mkdtempSync(join(tmpdir(), 'circlet-render-'));
  try {
    cpSync(join(HERE, '..'), copy, {
      recursive: true,
      filter: (path) => !/\/(secrets|rendered)$/.test(path),
    });
    const directory = join(copy, 'kustomize/overlays', overlay);
    const file = join(directory, 'kustomization.yaml');
    const kustomization = parseDocument(readFileSync(file, 'utf8'));
    for (const name of components) kustomization.addIn(['components'], `../../components/${name}`);
    writeFileSync(file, String(kustomization));
    return execFileSync('kubectl', ['kustomize', directory], {
      encoding: 'utf8',
      maxBuffer: 64 * 1024 * 1024,
    });
  } finally {
    rmSync(copy, { recursive: true });
  }
}

export const renderedFile = (overlay: string) => join(HERE, 'rendered', `${overlay}.yaml`);

if (import.meta.main) {
  const [overlay] = process.argv.slice(2);
  try {
    if (overlay === undefined) for (const each of OVERLAYS) writeFileSync(renderedFile(each), render(each));
    else if (OVERLAYS.includes(overlay)) process.stdout.write(render(overlay));
    else throw new Error(`there is no overlay "${overlay}": name one of ${OVERLAYS.join(', ')}`);
  } catch (error) {
    const isMissing = error instanceof Error && 'code' in error && error.code === 'ENOENT';
    const why = isMissing
      ? 'it needs kubectl on the PATH'
      : error instanceof Error
        ? error.message
        : String(error);
    process.stderr.write(`k8s:render: ${why}\n`);
    process.exitCode = 1;
  }
}
