import { execFile } from 'node:child_process';
import { copyFileSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';

export const PYTHON_SOURCES = join(import.meta.dirname, '../python');
export const GO_SOURCES = join(import.meta.dirname, '../go');
export const TOOLS = join(import.meta.dirname, '../../.tools/clients');
export const PYTHON = join(TOOLS, 'python/bin/python');
export const GO_PROGRAMS = join(TOOLS, 'go');

const ENV = {
  CGO_ENABLED: '0',
  GOPROXY: 'off',
  // CI compiles Go's standard library each time, which is quicker without optimization and with fewer collections.
  GOFLAGS: `-buildvcs=false '-gcflags=all=-N -l -dwarf=false' -ldflags=-s`,
  GOGC: '800',
  RUFF_NO_CACHE: 'true',
  MYPY_CACHE_DIR: join(TOOLS, 'mypy'),
};

/** The tests build all Go programs with the race detector, which needs a C compiler. */
export const WITH_RACE_DETECTOR = { CGO_ENABLED: '1', GOFLAGS: `${ENV.GOFLAGS} -race` };

/** Returns the program's output, or throws with it. */
export async function run(
  cwd: string,
  [program = '', ...args]: readonly string[],
  env: NodeJS.ProcessEnv = {},
  timeoutMs = 170_000,
): Promise<string> {
  try {
    return (
      await promisify(execFile)(program, args, {
        cwd,
        env: { ...process.env, ...ENV, ...env },
        timeout: timeoutMs,
      })
    ).stdout;
  } catch (error) {
    throw new Error(`${String(error)}${(error as { stdout: string }).stdout}`, { cause: error });
  }
}

/** Installs the client with pip, as its page says, beside the pinned checkers. */
export async function installPython(): Promise<void> {
  const pip = [PYTHON, '-m', 'pip', 'install', '--quiet', '--disable-pip-version-check', '--no-compile'];
  await run(PYTHON_SOURCES, ['python3', '-m', 'venv', join(TOOLS, 'python')]);
  await run(PYTHON_SOURCES, [...pip, '--no-deps', '--only-binary=:all:', '-r', 'testing/requirements.txt']);
  await run(PYTHON_SOURCES, [...pip, '--no-index', '--no-build-isolation', '.']);
}

/** Builds the example in a module of its own, as the client's page says, and the driver. */
export async function installGo(): Promise<void> {
  rmSync(GO_PROGRAMS, { recursive: true, force: true });
  mkdirSync(GO_PROGRAMS, { recursive: true });
  copyFileSync(join(GO_SOURCES, 'example/main.go'), join(GO_PROGRAMS, 'main.go'));
  await run(GO_PROGRAMS, ['go', 'mod', 'init', 'example']);
  await run(GO_PROGRAMS, ['go', 'mod', 'edit', '-require=circlet@v0.0.0', `-replace=circlet=${GO_SOURCES}`]);
  // The first build also compiles the standard library, which takes minutes on a busy machine.
  const build = ['go', 'build', '-o', '.', '.', 'circlet/internal/driver'];
  await run(GO_PROGRAMS, build, WITH_RACE_DETECTOR, 600_000);
}
