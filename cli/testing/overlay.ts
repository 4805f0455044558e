import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import type { ApiObject } from '../src/kubernetes/cluster/kubectl.ts';
import { filesIn as filesInSecrets, withFiles } from '../src/kubernetes/cluster/layout.ts';
import type { Files } from '../src/kubernetes/files.ts';
import { callCli } from './in-process.ts';

/** Returns a path for an overlay, which is removed after the test. */
export function overlayPath(): string {
  const parent = mkdtempSync(join(tmpdir(), 'circlet-overlay-'));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  return join(parent, 'my overlay');
}

/** Runs `circlet kubernetes init`, and returns the directory. */
export async function newOverlay(flags = ''): Promise<string> {
  const directory = overlayPath();
  const args = `--registry registry.example.org ${flags}`.trim().split(' ');
  expect(await callCli(['kubernetes', 'init', directory, ...args])).toMatchObject({ code: 0 });
  return directory;
}

export function filesIn(directory: string): Record<string, string> {
  const paths = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(paths.map((path) => [relative(directory, path), readFileSync(path, 'utf8')]));
}

/** The objects in an overlay's saved.json. */
export function savedObjects(directory: string): ApiObject[] {
  return JSON.parse(readFileSync(join(directory, 'secrets/saved.json'), 'utf8')).items;
}

/** The secrets in an overlay's saved.json, by file name. Each command brings that up to date. */
export function savedSecrets(directory: string): Files {
  return filesInSecrets(
    Object.fromEntries(savedObjects(directory).map(({ metadata, data = {} }) => [metadata.name, data])),
  );
}

/** A kubectl whose cluster is a file, and has the Secrets of a new overlay. */
export class FakeCluster {
  readonly directory: string;
  readonly env: { readonly PATH: string; readonly FAKE_CLUSTER: string };

  constructor(directory: string) {
    const home = dirname(directory);
    const script = `#!/bin/sh\nexec "${process.execPath}" "${import.meta.dirname}/fake-kubectl.mjs" "$@"\n`;
    writeFileSync(join(home, 'kubectl'), script, { mode: 0o755 });
    this.directory = directory;
    this.env = { PATH: home, FAKE_CLUSTER: join(home, 'cluster.json') };
    const creationTimestamp = new Date(0).toISOString();
    this.objects = savedObjects(directory).map((each) => ({
      ...each,
      metadata: { ...each.metadata, creationTimestamp },
    }));
  }

  get objects(): ApiObject[] {
    return JSON.parse(readFileSync(this.env.FAKE_CLUSTER, 'utf8'));
  }

  set objects(objects: readonly object[]) {
    writeFileSync(this.env.FAKE_CLUSTER, JSON.stringify(objects));
  }

  get secrets(): Files {
    return filesInSecrets(
      Object.fromEntries(this.objects.map(({ metadata, data = {} }) => [metadata.name, data])),
    );
  }

  /** Changes the Secrets, as something other than the commands would. */
  put(files: Files): void {
    this.objects = this.objects.map((each) => ({
      ...each,
      data: withFiles(each.metadata.name, each.data ?? {}, files),
    }));
  }

  /** Runs `circlet kubernetes COMMAND DIR ARGS`. */
  run(command: string, ...args: readonly string[]): ReturnType<typeof callCli> {
    return callCli(['kubernetes', command, this.directory, ...args], { env: this.env });
  }
}

export const newCluster = async (flags = ''): Promise<FakeCluster> =>
  new FakeCluster(await newOverlay(flags));
