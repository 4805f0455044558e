import { isUtf8 } from 'node:buffer';
import { join, posix } from 'node:path';
import { EXIT } from '../output/exit-codes.ts';
import { Failure } from '../output/failure.ts';
import { writeOutputFile } from '../output/output-file.ts';
import { sayWarning } from '../output/terminal.ts';
import { LABEL } from './choices.ts';
import { readBytes } from './files.ts';
import { type Edit, valueAt, YamlText } from './yaml/yaml-text.ts';

export type Generator = 'secretGenerator' | 'configMapGenerator';

/** An entry of a list, with its position. */
interface Entry {
  readonly index: number;
  readonly value: unknown;
}

/** How the comments that `init` writes about the generated Secrets begin, in every release. */
const ABOUT_ALL_SECRETS = '# Git ignores secrets/. ';
const ABOUT_RELOADED_SECRETS = '# The rest keep their names when they change, ';

/** A command reads the file several times, and warns once. */
const warnedPaths = new Set<string>();

/** The kustomization.yaml of an overlay. Only `save` writes the file. */
export class Kustomization {
  readonly path: string;
  private readonly yaml: YamlText;
  private readonly bytes: Buffer;

  private constructor(path: string, bytes: Buffer, yaml: YamlText) {
    this.path = path;
    this.bytes = bytes;
    this.yaml = yaml;
  }

  static read(directory: string): Kustomization {
    const path = join(directory, 'kustomization.yaml');
    const bytes = readBytes(path);
    const yaml = new YamlText(decoded(bytes, path), path);
    const warnings = [
      ...yaml.repeatedKeys.map((at) => `${path} repeats a key at ${at}. Only the last value counts.`),
      ...yaml.lateMerges.map(
        (at) =>
          `${path} has a "<<" at ${at} that overrides a key above it for kustomize, but not for this command. Put it first in its mapping.`,
      ),
    ];
    if (warnings.length > 0 && !warnedPaths.has(path)) {
      warnedPaths.add(path);
      for (const warning of warnings) sayWarning(warning);
    }
    return new Kustomization(path, bytes, yaml);
  }

  async save(): Promise<void> {
    const bytes = encodedLike(this.bytes, this.yaml.text);
    if (!bytes.equals(this.bytes)) await writeOutputFile(this.path, bytes);
  }

  get namespace(): string {
    const namespace = valueAt(this.yaml.value, 'namespace');
    if (typeof namespace === 'string' && new RegExp(`^${LABEL}$`).test(namespace)) return namespace;
    const why = namespace
      ? `: ${JSON.stringify(namespace)} is not a string that Kubernetes allows for one`
      : '';
    throw new Failure(`${this.path} names no namespace${why}.`, EXIT.failure);
  }

  /** Returns the entries of a list such as `images` that have this name. */
  named(list: string, name: string): Entry[] {
    return this.entries(list).filter(({ value }) => valueAt(value, 'name') === name);
  }

  /** Returns the entry of `resources` or `components` whose path ends with these folders. */
  listed(list: string, folders: string): Entry | undefined {
    return this.entries(list).find(({ value }) =>
      posix.join('/', String(value), '.').endsWith(`/${folders}`),
    );
  }

  hasComponent(name: string): boolean {
    return this.listed('components', `components/${name}`) !== undefined;
  }

  generatedBy(generator: Generator): string[] {
    return this.entries(generator).map(({ value }) => String(valueAt(value, 'name')));
  }

  /** Returns the values that the file's own patches set at or below a JSON pointer, in either form of patch. */
  patchedAt(pointer: string): unknown[] {
    const sources = [
      ...['patches', 'patchesJson6902']
        .flatMap((list) => this.entries(list))
        .map(({ value }) => valueAt(value, 'patch')),
      ...this.entries('patchesStrategicMerge').map(({ value }) => value),
    ];
    return sources
      .filter((source) => typeof source === 'string')
      .map((source) => new YamlText(source, `a patch in ${this.path}`).value)
      .flatMap((patch) =>
        Array.isArray(patch)
          ? patch.flatMap((step) => leavesOf(String(valueAt(step, 'path')), valueAt(step, 'value')))
          : leavesOf('', patch),
      )
      .filter(([path]) => `${path}/`.startsWith(`${pointer}/`))
      .map(([, value]) => value);
  }

  with(edits: readonly Edit[]): Kustomization {
    return new Kustomization(this.path, this.bytes, this.yaml.with(edits));
  }

  /** The list goes with its last entry. Of the comments, only those of `init` go. */
  withoutGenerated(generator: Generator, names: readonly string[]): Kustomization {
    const all = this.generatedBy(generator);
    const going = all.flatMap((name, index) => (names.includes(name) ? index : []));
    if (going.length === 0) return this;
    const isEmptied = going.length === all.length;
    const paths = isEmptied ? [[generator]] : going.toReversed().map((index) => [generator, index]);
    const isOutdated = (comment: string): boolean =>
      generator === 'secretGenerator' &&
      (comment.startsWith(ABOUT_RELOADED_SECRETS) || (isEmptied && comment.startsWith(ABOUT_ALL_SECRETS)));
    const yaml = paths.reduce((rest, path) => rest.with([{ path }]), this.yaml.withoutComments(isOutdated));
    return new Kustomization(this.path, this.bytes, yaml);
  }

  private entries(list: string): Entry[] {
    const values = valueAt(this.yaml.value, list) ?? [];
    if (Array.isArray(values)) return values.map((value: unknown, index) => ({ index, value }));
    throw new Failure(`"${list}" in ${this.path} is not a list.`, EXIT.failure);
  }
}

function leavesOf(path: string, value: unknown): [path: string, value: unknown][] {
  if (!(value instanceof Object)) return value === undefined || value === null ? [] : [[path, value]];
  return Object.entries(value).flatMap(([key, inner]) => leavesOf(`${path}/${key}`, inner));
}

/** Kustomize also reads UTF-16 with a byte order mark, which PowerShell writes. The mark stays in the text. */
function decoded(bytes: Buffer, path: string): string {
  if (isUtf8(bytes)) return bytes.toString();
  const mark = bytes.length % 2 === 0 ? bytes.toString('hex', 0, 2) : '';
  if (mark === 'fffe') return bytes.toString('utf16le');
  if (mark === 'feff') return Buffer.from(bytes).swap16().toString('utf16le');
  throw new Failure(`${path} is not valid YAML, so nothing was changed: save it as UTF-8.`, EXIT.failure);
}

function encodedLike(original: Buffer, text: string): Buffer {
  if (isUtf8(original)) return Buffer.from(text);
  const bytes = Buffer.from(text, 'utf16le');
  return original[0] === 0xfe ? bytes.swap16() : bytes;
}
