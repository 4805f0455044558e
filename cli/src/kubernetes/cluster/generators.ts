/** Edits the generators of a kustomization.yaml as text, so that the user's comments and layout stay. */
export type Generator = 'secretGenerator' | 'configMapGenerator';

/** The field, the comment that `init` puts above it, and its list, which may be indented or not. */
const blockOf = (field: Generator): RegExp =>
  new RegExp(
    String.raw`^((?:# Git ignores secrets/.*\r?\n)?${field}:[ \t]*(?:#.*)?\r?\n)((?:(?:[ \t#].*|-(?: .*)?)?\r?\n)*)`,
    'm',
  );

/** Each entry includes the comments above it that have its indentation. */
function entriesOf(list: string): string[] {
  const indent = /^( *)-/m.exec(list)?.[1] ?? '';
  const entry = new RegExp(
    String.raw`(?:^${indent}#.*\r?\n)*^${indent}-.*\r?\n(?:(?: *#.*\r?\n|\r?\n)*^${indent} +[^\s#].*\r?\n)*`,
    'gm',
  );
  return list.match(entry) ?? [];
}

const nameOf = (entry: string): string => /^[^#\n]*?\bname: +["']?([\w.-]+)/m.exec(entry)?.[1] ?? '';
const terminated = (text: string): string => (text.endsWith('\n') ? text : `${text}\n`);

export function generatedBy(kustomization: string, field: Generator): string[] {
  return entriesOf(blockOf(field).exec(terminated(kustomization))?.[2] ?? '').map(nameOf);
}

export function withoutGenerated(kustomization: string, field: Generator, names: readonly string[]): string {
  return terminated(kustomization).replace(blockOf(field), (_block, head: string, list: string) => {
    const unwanted = entriesOf(list).filter((entry) => names.includes(nameOf(entry)));
    const rest = unwanted.reduce((text, entry) => text.replace(entry, ''), list);
    return entriesOf(rest).length === 0 ? rest : head + rest;
  });
}
