import { href, type Params } from '../shell/router.tsx';

/** One of a bucket's two sets of keys: the ordinary ones, or the atomic ones. */
export interface KeySpace {
  readonly bucket: string;
  readonly atomic: boolean;
}

export const kindOf = ({ atomic }: KeySpace): string => (atomic ? 'atomic' : 'ordinary');

export interface KeyName extends KeySpace {
  readonly key: string;
}

/** What the address of the Keys page says. Text that is absent is empty. */
export interface KeysAddress extends KeyName {
  readonly prefix: string;
  readonly cursor: string;
  /** What ends a folder's name: `/`, `:` or `none`. If it is empty, the keys decide. */
  readonly folders: string;
  /** A search lists only the keys whose names contain this text, in any case. */
  readonly contains: string;
  /** A search lists only the keys that have siblings. */
  readonly siblings: boolean;
  /** What is shown beside the list if no key is: `new` for a new key, `connect` or `properties`. */
  readonly view: string;
}

/** The address of a form: that of a key, of a folder's new key, or of a bucket's properties. */
export type FormAddress = Pick<KeysAddress, 'bucket'> & Partial<KeysAddress>;

export function keysAddressOf(params: URLSearchParams): KeysAddress {
  const text = (name: string): string => params.get(name) ?? '';
  return {
    bucket: text('bucket'),
    atomic: text('atomic') === '1',
    key: text('key'),
    prefix: text('prefix'),
    cursor: text('cursor'),
    folders: text('folders'),
    contains: text('contains'),
    siblings: text('siblings') === '1',
    view: text('view'),
  };
}

export function keysHref({
  bucket,
  atomic,
  prefix,
  cursor,
  folders,
  contains,
  siblings,
  key,
  view,
}: Partial<KeysAddress>): string {
  return href('keys', {
    bucket,
    atomic: atomic ? '1' : undefined,
    prefix,
    cursor,
    folders,
    contains,
    siblings: siblings ? '1' : undefined,
    key,
    view,
  });
}

/** Returns the address of the first page of a prefix, with nothing beside the list. */
export function listHref({ bucket, atomic, folders }: KeysAddress, prefix: string): string {
  return keysHref({ bucket, atomic, folders, prefix });
}

export const isSearch = ({ contains, siblings }: KeysAddress): boolean => contains !== '' || siblings;

export function keyParams({ bucket, atomic, key }: KeyName): Params {
  return { bucket, atomic: atomic ? '1' : undefined, key };
}

/**
 * Whether every escape in a query stands for UTF-8. `URLSearchParams` turns other bytes into U+FFFD, which
 * would silently name a different key.
 */
export function isUtf8Query(search: string): boolean {
  return (search.match(/(?:%[0-9a-f]{2})+/gi) ?? []).every((escapes) => {
    try {
      // The minifier would drop a call whose result is unused, although it can throw.
      return decodeURIComponent(escapes) !== '';
    } catch {
      return false;
    }
  });
}
