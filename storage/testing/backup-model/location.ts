import { setImmediate } from 'node:timers';
import { assert } from '@circlet/shared/assert.ts';
import type { Manifest } from '../../src/backup/manifest.ts';
import { NoSuchFile, type Repository } from '../../src/backup/repository/repository.ts';

/** A process that uses the location. One without a generation may only read. */
export interface User {
  readonly generation: string | undefined;
  /** Its requests never end. */
  isDead: boolean;
  /** Its requests wait. */
  isStalled: boolean;
}

/** A backup that was written, by the model's own record and not by what the code under test makes of it. */
export interface Written {
  readonly generation: string | undefined;
  readonly folder: string;
  readonly manifest: Manifest;
}

/** A bucket whose requests run one at a time, in a random order. It checks that no user harms another's files. */
export class ModelLocation {
  readonly files = new Map<string, { bytes: Uint8Array; generation: string | undefined; atMs: number }>();
  readonly written: Written[] = [];
  /** The parts of each cluster backup of which all planned parts existed at once, in the order of completion. */
  readonly finished: (readonly Written[])[] = [];
  /** Files that the store refuses to serve. */
  readonly unreadable = new Set<string>();
  /** Younger files cannot be deleted. */
  lockMs = 0;
  /** The share of requests that fail, half of them after they have taken effect. */
  failureRate = 0;
  /** Manifests lose the fields that earlier releases did not write. */
  isOfEarlierRelease = false;
  private readonly pending: { readonly user: User; readonly run: () => void }[] = [];
  private readonly random: () => number;

  constructor(random: () => number) {
    this.random = random;
  }

  /** Runs one request. Returns false if there is none. */
  async step(): Promise<boolean> {
    await new Promise((resume) => setImmediate(resume));
    const runnable = this.pending.filter(({ user }) => !user.isStalled || user.isDead);
    const next = runnable[Math.floor(this.random() * runnable.length)];
    if (next === undefined) return false;
    this.pending.splice(this.pending.indexOf(next), 1);
    if (!next.user.isDead) next.run();
    return true;
  }

  has({ folder }: Written): boolean {
    return this.files.has(`${folder}/rows`) && this.files.has(`${folder}/backup.json`);
  }

  /** `root` is empty, or a folder with a slash. */
  open(user: User, root = ''): Repository {
    const get = (path: string) => this.request(user, () => this.get(root + path));
    const below = (prefix: string) => [...this.files.keys()].filter((path) => path.startsWith(prefix));
    return {
      locationOf: (path) => `/${root}${path}`,
      list: (folder) =>
        this.request(user, () => {
          const prefix = folder === '' ? root : `${root}${folder}/`;
          return [
            ...new Set(below(prefix).map((path) => path.slice(prefix.length).replace(/\/.*/, ''))),
          ].toSorted();
        }),
      async *read(path) {
        yield await get(path);
      },
      write: async (path, chunks) => {
        const all: Uint8Array[] = [];
        for await (const chunk of chunks) all.push(chunk);
        const bytes = Buffer.concat(all);
        await this.request(user, () => this.put(user, path, bytes));
      },
      remove: async (path) => {
        const paths = await this.request(user, () => below(`${path}/`));
        for (const each of [...paths, path]) await this.request(user, () => this.delete(user, each));
      },
    };
  }

  /** An error that `effect` returns goes to the user. One that it throws is a violation, and ends the run. */
  private request<T>(user: User, effect: () => T | Error): Promise<T> {
    return new Promise((resolve, reject) => {
      const run = (): void => {
        const draw = this.random();
        if (draw < this.failureRate / 2) return reject(new Error('503'));
        const result = effect();
        if (draw < this.failureRate) reject(new Error('the response was lost'));
        else if (result instanceof Error) reject(result);
        else resolve(result);
      };
      this.pending.push({ user, run });
    });
  }

  private get(path: string): Uint8Array | Error {
    const bytes = this.files.get(path)?.bytes;
    if (bytes === undefined) return new NoSuchFile(path);
    return this.unreadable.has(path) ? new Error('403') : bytes;
  }

  private put({ generation }: User, path: string, bytes: Buffer): void {
    assert(generation !== undefined, `a restore wrote ${path}`);
    assert(!this.files.has(path), `${path} was overwritten`);
    const file = { bytes, generation, atMs: Date.now() };
    this.files.set(path, file);
    const [folder = '', name] = path.split('/');
    if (name !== 'backup.json') return;
    const manifest = JSON.parse(bytes.toString()) as Manifest;
    if (this.isOfEarlierRelease)
      file.bytes = Buffer.from(JSON.stringify({ ...manifest, founding: undefined, replicas: undefined }));
    assert(
      this.files.get(`${folder}/rows`)?.generation === generation,
      `${folder} lost its rows while it was written`,
    );
    this.written.push({ generation, folder, manifest });
    const { partOf } = manifest;
    const parts = this.written.filter((each) => each.manifest.partOf?.id === partOf?.id && this.has(each));
    if (parts.length + (partOf?.absent?.length ?? 0) === partOf?.nodes.length) this.finished.push(parts);
  }

  private delete({ generation }: User, path: string): Error | undefined {
    const file = this.files.get(path);
    if (file === undefined) return undefined;
    const isRows = path.endsWith('/rows');
    assert(
      !isRows || !this.files.has(path.replace('/rows', '/backup.json')),
      `${path} went before its manifest`,
    );
    assert(file.generation === generation, `another generation deleted ${path}`);
    if (Date.now() - file.atMs < this.lockMs) return new Error('403');
    this.files.delete(path);
    return undefined;
  }
}
