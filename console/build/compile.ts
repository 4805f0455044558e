import { gzipSync } from 'node:zlib';
import { build, type Rolldown } from 'vite';
import config from '../vite.config.ts';

export interface CompiledConsole {
  /** The gzipped content of each file in base64, by its path below `/console/`. */
  readonly files: Readonly<Record<string, string>>;
  /** The source files that went into the scripts, libraries included. */
  readonly moduleIds: readonly string[];
}

/** Compiles the console in memory. It writes nothing, so any number of processes can do so at once. */
export async function compileConsole(): Promise<CompiledConsole> {
  const { output } = (await build({
    ...config,
    configFile: false,
    logLevel: 'silent',
    build: { ...config.build, write: false, reportCompressedSize: false },
  })) as Rolldown.RolldownOutput;
  const entries = output.map((file) => {
    const content = file.type === 'chunk' ? file.code : file.source;
    return [file.fileName, gzipSync(content, { level: 9 }).toString('base64')] as const;
  });
  return {
    files: Object.fromEntries(entries),
    moduleIds: output.flatMap((file) => (file.type === 'chunk' ? file.moduleIds : [])),
  };
}
