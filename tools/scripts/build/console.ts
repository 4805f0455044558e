import { join } from 'node:path';
import type { Plugin } from 'rolldown';
import { compileConsole } from '../../../console/build/compile.ts';
import { ROOT } from './bundle.ts';

const FILES_MODULE = join(ROOT, 'console/build/files.ts');

/**
 * Compiles the web console. The plugin replaces the module that compiles it in a checkout with one that holds
 * the result, so the package needs no Vite and the coordinator reads no files.
 */
export async function embeddedConsole(): Promise<{
  readonly plugin: Plugin;
  readonly moduleIds: readonly string[];
}> {
  const { files, moduleIds } = await compileConsole();
  const code = `export const consoleFiles = async () => (${JSON.stringify(files)});`;
  // The empty map keeps a second copy of the files out of the source maps.
  const load = (id: string) => (id === FILES_MODULE ? { code, map: { mappings: '' } } : null);
  return { plugin: { name: 'embedded-console', load }, moduleIds };
}
