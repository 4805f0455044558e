import { globSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ALERTS } from '../observability/panels.ts';
import { BREAKAGES, PARTS } from '../testing/breakages.ts';
import { manifestsIn } from '../testing/manifests.ts';

const HERE = import.meta.dirname;
/** These do nothing by themselves. They fail through the pods that use them. */
const PASSIVE =
  /^(ConfigMap|Secret|Namespace|ServiceAccount|Role|RoleBinding|Kustomization|Component|PatchTransformer)$/;

/** Reads the sources, which also hold the components that no overlay uses. Patches are text there. */
function partsIn(folder: string): string[] {
  return globSync('**/*.yaml', { cwd: join(HERE, folder) }).flatMap((file) => {
    const text = readFileSync(join(HERE, folder, file), 'utf8');
    const named = (sort: string, pattern: RegExp) =>
      Array.from(text.matchAll(pattern), ([, name]) => `${sort} ${name}`);
    return [
      ...manifestsIn(text).flatMap(({ kind, metadata }) =>
        kind === undefined || PASSIVE.test(kind) ? [] : `${kind} ${metadata.name}`,
      ),
      ...named('container', /name: (\S+)\s+image:/g),
      ...named('certificate', /secretName: (\S*(?:tls|https|cert)\S*)/g),
    ];
  });
}

it('the list of breakages has every part of the manifests, and no other', () => {
  const ofComponents = readdirSync(join(HERE, 'components')).flatMap((name) => {
    const parts = partsIn(`components/${name}`);
    return parts.length > 0 ? parts : `component ${name}`;
  });
  const parts = new Set([...partsIn('base'), ...partsIn('overlays'), ...ofComponents]);
  expect(Object.keys(PARTS).toSorted()).toEqual([...parts].toSorted());
});

it('every breakage belongs to a part, and names an alert that exists', () => {
  const used = Object.values(PARTS).flatMap((entry) => (typeof entry === 'string' ? [] : entry));
  expect(new Set(used)).toEqual(new Set(Object.keys(BREAKAGES)));
  for (const { alert } of Object.values(BREAKAGES)) expect(ALERTS).toHaveProperty(alert);
});
