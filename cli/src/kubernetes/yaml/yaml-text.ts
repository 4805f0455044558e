import { isDeepStrictEqual } from 'node:util';
import {
  type Alias,
  type Document,
  isAlias,
  isMap,
  isNode,
  isPair,
  isScalar,
  isSeq,
  type Scalar,
  visit,
  type YAMLMap,
  type YAMLSeq,
} from 'yaml';
import { EXIT } from '../../output/exit-codes.ts';
import { Failure } from '../../output/failure.ts';
import { firstDocument, withLineFeeds } from './lenient.ts';
import { commentRemovals, removal, replacement, type Splice, spliced } from './splices.ts';

/** The keys and indexes that lead to a value. */
export type Path = readonly (string | number)[];

/** A change of the value at a path that exists. Without `to`, it removes the entry. */
export interface Edit {
  readonly path: Path;
  readonly to?: string | number;
}

/** Where the text holds a value. */
interface Place {
  readonly collection: YAMLMap | YAMLSeq;
  readonly index: number;
}

/**
 * A YAML text and its value. An edit replaces only the characters of its nodes, because the library's own output would
 * change the user's layout, and it counts only if the new text has the intended value.
 */
export class YamlText {
  readonly text: string;
  /** That of the first document, which is all that kustomize reads. */
  readonly value: unknown;
  /** Where a key repeats an earlier one, whose value then does not count. */
  readonly repeatedKeys: readonly string[];
  private readonly name: string;
  private readonly document: Document.Parsed | undefined;

  /** Throws if the text is not valid. The error has no excerpt, because the text may hold secrets. */
  constructor(text: string, name: string) {
    this.text = text;
    this.name = name;
    this.document = firstDocument(text);
    const errors = this.document?.errors ?? [];
    const error = errors.find(({ code }) => code !== 'DUPLICATE_KEY');
    if (error !== undefined)
      throw this.invalid(
        `${error.message} at ${this.positionOf(error.pos[0])}. If kustomize builds it, write that entry as key: "value" on one line`,
      );
    this.repeatedKeys = errors.map(({ pos }) => this.positionOf(pos[0]));
    try {
      // The copy gives each alias a value of its own.
      this.value = JSON.parse(JSON.stringify(this.document?.toJS({ maxAliasCount: 10_000 }) ?? null));
    } catch (cause) {
      throw this.invalid((cause as Error).message.split('\n')[0] ?? '');
    }
  }

  /** Where a merge key (`<<`) has a key that stands above it. Kustomize then takes the merged value, unlike the library. */
  get lateMerges(): readonly string[] {
    const positions: string[] = [];
    visit(this.document ?? null, {
      Map: (_key, { items }) => {
        const keys = items.map(({ key }) => (isScalar(key) ? key : undefined));
        const at = keys.findIndex((key) => key?.source === '<<');
        const merged = this.resolved(items[at]?.value);
        const sources = isSeq(merged) ? merged.items : [merged];
        if (keys.slice(0, at).some((key) => sources.some((each) => this.placeIn(each, key?.source ?? ''))))
          positions.push(this.positionOf(keys[at]?.range?.[0] ?? 0));
      },
    });
    return positions;
  }

  with(edits: readonly Edit[]): YamlText {
    const intended = structuredClone(this.value);
    for (const edit of edits) change(intended, edit);
    const splices = edits.flatMap((edit) => this.spliceFor(edit) ?? []);
    const edited = this.parsed(spliced(this.text, splices));
    if (edited !== undefined && isDeepStrictEqual(edited.value, intended)) return edited;
    // An alias would pass the change on to another value, or lose its anchor.
    const aliases = this.aliasesOf(splices).map((alias) => this.expansion(alias));
    if (aliases.length > 0) return new YamlText(spliced(this.text, aliases), this.name).with(edits);
    const paths = edits.map((edit) => {
      const start = this.spliceFor(edit)?.start;
      return edit.path.join('.') + (start === undefined ? '' : ` (${this.positionOf(start)})`);
    });
    throw new Failure(
      `cannot change ${paths.join(' and ')} in ${this.name} and nothing else. Write each key there only once, as "key: value" on a line of its own and without anchors or tags, and run this again.`,
      EXIT.failure,
    );
  }

  withoutComments(isUnwanted: (comment: string) => boolean): YamlText {
    return new YamlText(spliced(this.text, commentRemovals(this.text, isUnwanted)), this.name);
  }

  private spliceFor({ path, to }: Edit): Splice | undefined {
    let node: unknown = this.document?.contents;
    let place: Place | undefined;
    for (const step of path) {
      place = this.placeIn(node, step);
      const item = place?.collection.items[place.index];
      node = isPair(item) ? item.value : item;
    }
    if (place === undefined) return undefined;
    if (to === undefined) return removal(this.text, place.collection, place.index);
    const scalar = this.resolved(node);
    if (!isScalar(scalar) || scalar.value === to) return undefined;
    return replacement(this.text, scalar, sourceOf(to, scalar));
  }

  private placeIn(node: unknown, step: string | number): Place | undefined {
    const collection = this.resolved(node);
    if (isSeq(collection)) return { collection, index: Number(step) };
    if (!isMap(collection)) return undefined;
    const keys = collection.items
      .map(({ key }) => this.resolved(key))
      .map((key) => isScalar(key) && key.source);
    if (keys.includes(`${step}`)) return { collection, index: keys.lastIndexOf(`${step}`) };
    const merged = this.resolved(collection.items[keys.indexOf('<<')]?.value);
    return (isSeq(merged) ? merged.items : [merged]).flatMap((each) => this.placeIn(each, step) ?? [])[0];
  }

  private resolved(node: unknown): unknown {
    return isAlias(node) && this.document !== undefined ? node.resolve(this.document) : node;
  }

  /** Returns the aliases whose anchored node these splices touch. */
  private aliasesOf(splices: readonly Splice[]): Alias[] {
    const aliases: Alias[] = [];
    visit(this.document ?? null, {
      Alias: (_key, alias) => {
        const source = this.resolved(alias);
        const [from = 0, to = 0] = (isNode(source) && source.range) || [];
        if (splices.some(({ start, end }) => start < to && from < end)) aliases.push(alias);
      },
    });
    return aliases;
  }

  private expansion(alias: Alias): Splice {
    return replacement(this.text, alias, JSON.stringify(alias.toJS(this.document as Document)));
  }

  private parsed(text: string): YamlText | undefined {
    try {
      return new YamlText(text, this.name);
    } catch (error) {
      if (error instanceof Failure) return undefined;
      throw error;
    }
  }

  private positionOf(offset: number): string {
    const before = withLineFeeds(this.text).slice(0, offset);
    return `line ${before.split('\n').length}, column ${offset - before.lastIndexOf('\n')}`;
  }

  private invalid(why: string): Failure {
    return new Failure(`${this.name} is not valid YAML, so nothing was changed: ${why}.`, EXIT.failure);
  }
}

/** Keeps the quotes of the old scalar. Only a path may stay without any, because a tag can look like a number or a date. */
function sourceOf(value: string | number, { type }: Scalar): string {
  if (typeof value === 'number' || (type === 'PLAIN' && value.includes('/'))) return `${value}`;
  return type === 'QUOTE_SINGLE' ? `'${value}'` : JSON.stringify(value);
}

/** Returns the value at a path, or undefined. */
export function valueAt(value: unknown, ...path: Path): unknown {
  return path.reduce<unknown>(
    (parent, step) => (parent instanceof Object ? Reflect.get(parent, step) : undefined),
    value,
  );
}

function change(value: unknown, { path, to }: Edit): void {
  const parent = valueAt(value, ...path.slice(0, -1)) as object;
  const last = path.at(-1) ?? '';
  if (to !== undefined) Reflect.set(parent, last, to);
  else if (Array.isArray(parent)) parent.splice(Number(last), 1);
  else Reflect.deleteProperty(parent, last);
}
