import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { bundle, ROOT } from './bundle.ts';
import { noticesOf } from './notices.ts';

/** `npm run build`: dist/, for the package and the images. Entry points keep the paths that they have in the repository. */
const PROGRAMS = [
  'cli/bin/circlet.mjs',
  'cluster/bin/start.mjs',
  'coordinator/bin/coordinator.mjs',
  'otel/register.mjs',
  'storage/bin/before-stop.mjs',
  'storage/bin/storage.mjs',
];

const dist = join(ROOT, 'dist');
rmSync(dist, { recursive: true, force: true });
const chunks = await bundle(Object.fromEntries(PROGRAMS.map((path) => [path, path])), dist, 'node');
writeFileSync(join(dist, 'THIRD-PARTY-NOTICES.txt'), noticesOf(chunks.flatMap(({ moduleIds }) => moduleIds)));
// An image holds dist/ alone, without the package's manifest.
writeFileSync(join(dist, 'package.json'), '{ "type": "module" }\n');
