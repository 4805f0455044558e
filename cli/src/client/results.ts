import {
  type Fields,
  ShapeError,
  amount,
  fieldsOf,
  isFields,
  listOf,
  optionalAmount,
  optionalText,
  text,
  texts,
} from './shape.ts';

/** What the calls of the contract answer, and how that is read out of JSON. */

/** One of the values that a key has at the moment; several are concurrent writes that nobody has resolved. */
export interface Sibling {
  readonly etag: string | undefined;
  readonly contentType: string;
  /** As the coordinator wrote it. */
  readonly lastModified: string | undefined;
  readonly meta: Readonly<Record<string, string>>;
  /** A concurrent delete: the value is empty. */
  readonly deleted: boolean;
  readonly value: Buffer;
}

export type GetResult =
  | { readonly kind: 'value'; readonly context: string | undefined; readonly sibling: Sibling }
  | {
      readonly kind: 'siblings';
      readonly context: string | undefined;
      readonly siblings: readonly Sibling[];
      /** How many more did not fit the response, if any. The context does not cover them. */
      readonly omitted?: number;
    }
  /** The context is there when the key was deleted, so that a re-create can name the delete. */
  | { readonly kind: 'missing'; readonly context: string | undefined };

export interface WriteResult {
  /** What the writer sent, plus this write; the next write of the same key sends it. */
  readonly context: string | undefined;
  readonly etag: string | undefined;
}

export interface ClusterInfo {
  readonly clusterId: string;
  readonly epoch: number;
  readonly partitions: number;
  readonly replicas: number;
  /** ISO 8601; undefined when there was no reap round yet. */
  readonly reaping: { readonly lastAt: string | undefined; readonly waitsFor: string | undefined };
  /** What fails every write with the default quorum, if anything does. */
  readonly outage?: { readonly reason: string; readonly detail: string };
  readonly version: string | undefined;
}

export interface NodeInfo {
  readonly name: string;
  readonly id: string | undefined;
  readonly zone: string | undefined;
  readonly state: string;
  /** As the cluster says it, or `unready`: it answers, and serves nothing. */
  readonly status: string;
  /** Present while it serves reads only. */
  readonly diskFull?: true;
  readonly weight: number | undefined;
  readonly vnodes: number | undefined;
  readonly keys: number | undefined;
  readonly bytes: number | undefined;
  readonly hints: {
    readonly held: number | undefined;
    readonly owed: number | undefined;
    readonly oldestAgeMs: number | undefined;
  };
  readonly reaping: { readonly rows: number | undefined; readonly waitsFor: string | undefined };
  readonly version: string | undefined;
}

export interface Location {
  readonly vnode: number | string;
  readonly position: string;
  readonly preferenceList: readonly {
    readonly node: string;
    readonly role: string;
    readonly status: string;
  }[];
}

export function readSiblings(answer: unknown): Sibling[] {
  return listOf(fieldsOf(answer, 'the answer'), 'siblings', readSibling);
}

export function readSibling(fields: Fields): Sibling {
  const deleted = fields['deleted'] === true;
  return {
    etag: optionalText(fields, 'etag'),
    contentType: optionalText(fields, 'contentType') ?? 'application/octet-stream',
    lastModified: optionalText(fields, 'lastModified'),
    meta: texts(fields, 'meta'),
    deleted,
    value: deleted ? Buffer.alloc(0) : fromBase64(text(fields, 'valueBase64')),
  };
}

/** Buffer.from skips what is not base64; a value with a hole in it must not pass for one. */
function fromBase64(encoded: string): Buffer {
  const bytes = Buffer.from(encoded, 'base64');
  if (bytes.toString('base64') !== encoded) throw new ShapeError('"valueBase64" is not base64');
  return bytes;
}

export function readCluster(answer: unknown): ClusterInfo {
  const fields = fieldsOf(answer, 'the answer');
  const reaping = partOf(fields, 'reaping');
  const { outage } = fields;
  return {
    ...(isFields(outage) && { outage: { reason: text(outage, 'reason'), detail: text(outage, 'detail') } }),
    clusterId: text(fields, 'clusterId'),
    epoch: amount(fields, 'epoch'),
    partitions: amount(fields, 'partitions'),
    replicas: amount(fields, 'replicas'),
    reaping: { lastAt: optionalText(reaping, 'lastAt'), waitsFor: optionalText(reaping, 'waitsFor') },
    version: optionalText(fields, 'version'),
  };
}

export function readNodes(answer: unknown): NodeInfo[] {
  return listOf(fieldsOf(answer, 'the answer'), 'nodes', (fields) => {
    const hints = partOf(fields, 'hints');
    const reaping = partOf(fields, 'reaping');
    return {
      name: text(fields, 'name'),
      id: optionalText(fields, 'id'),
      zone: optionalText(fields, 'zone'),
      state: text(fields, 'state'),
      status:
        fields['ready'] === false && fields['status'] === 'suspect' ? 'unready' : text(fields, 'status'),
      ...(fields['diskFull'] === true && { diskFull: true as const }),
      weight: optionalAmount(fields, 'weight'),
      vnodes: optionalAmount(fields, 'vnodes'),
      keys: optionalAmount(fields, 'keys'),
      bytes: optionalAmount(fields, 'bytes'),
      hints: {
        held: optionalAmount(hints, 'held'),
        owed: optionalAmount(hints, 'owed'),
        oldestAgeMs: optionalAmount(hints, 'oldestAgeMs'),
      },
      reaping: { rows: optionalAmount(reaping, 'rows'), waitsFor: optionalText(reaping, 'waitsFor') },
      version: optionalText(fields, 'version'),
    };
  });
}

/** Figures that belong together; nothing where the cluster does not tell them. */
function partOf(fields: Fields, name: string): Fields {
  const part = fields[name];
  return isFields(part) ? part : {};
}

export function readLocation(answer: unknown): Location {
  const fields = fieldsOf(answer, 'the answer');
  return {
    vnode: optionalAmount(fields, 'vnode') ?? text(fields, 'vnode'),
    position: text(fields, 'position'),
    preferenceList: listOf(fields, 'preferenceList', (entry) => ({
      node: text(entry, 'node'),
      role: text(entry, 'role'),
      status: text(entry, 'status'),
    })),
  };
}

/** `status` of each operation, what it wrote, and its problem when it failed. */
export interface BatchResult {
  readonly status: number;
  readonly context: string | undefined;
  readonly etag: string | undefined;
  readonly problem: unknown;
}

export function readBatch(answer: unknown, operations: number): BatchResult[] {
  const results = listOf(fieldsOf(answer, 'the answer'), 'results', (fields) => ({
    status: amount(fields, 'status'),
    context: optionalText(fields, 'context'),
    etag: optionalText(fields, 'etag'),
    problem: fields['problem'],
  }));
  if (results.length !== operations) {
    throw new ShapeError(`${results.length} results for ${operations} operations`);
  }
  return results;
}
