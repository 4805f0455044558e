/** Folders are only a view: keys that share everything up to a delimiter. */

export const DELIMITERS = ['/', ':'];

/** Returns the delimiter that comes first after the prefix in most of these keys, or undefined if none has any. */
export function delimiterOf(keys: readonly string[], prefix: string): string | undefined {
  const firsts = keys.flatMap((key) => /[/:]/.exec(key.slice(prefix.length))?.[0] ?? []);
  if (firsts.length === 0) return undefined;
  return 2 * firsts.filter((first) => first === '/').length >= firsts.length ? '/' : ':';
}

/** Splits a prefix after each delimiter that the address's `folders` allows. The last part may be empty. */
export function partsOf(prefix: string, folders: string): string[] {
  const delimiters = folders === '' ? DELIMITERS : [folders];
  const parts = [''];
  for (const character of prefix) {
    parts[parts.length - 1] += character;
    if (delimiters.includes(character)) parts.push('');
  }
  return parts;
}
