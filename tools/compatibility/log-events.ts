import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ESTree, parseSync, Visitor } from 'rolldown/utils';

type Node = ESTree.Node | null | undefined;

/** Stands for all events whose name the logging code gets as a parameter. */
const ANY_EVENT = '*';

interface Source {
  readonly entries: { readonly event: Node; readonly fields: Node }[];
  readonly definitions: { readonly name: string | undefined; readonly end: number; readonly value: Node }[];
  /** The last statement of each function. */
  readonly functions: Map<string | undefined, Node>;
}

/**
 * Returns the servers' log events in the checkout at `root`, as `event` and `event.field`. It reads the sources, because
 * no test causes every event. It follows constants and the results of functions, but not parameters.
 */
export function logEventsIn(root: string): readonly string[] {
  const files = globSync('{coordinator,otel,shared,storage}/src/**/*.ts', { cwd: root });
  const sources = files.filter((file) => !file.endsWith('.test.ts')).map((file) => read(join(root, file)));
  const functions = new Map(sources.flatMap((source) => [...source.functions]));
  const names = sources.flatMap((source) => namesIn(source, functions));
  return [...new Set(names)].toSorted();
}

function read(file: string): Source {
  const text = readFileSync(file, 'utf8');
  const entries: Source['entries'] = [];
  const definitions: Source['definitions'] = [];
  const functions: Source['functions'] = new Map();
  const onCall = ({
    callee,
    arguments: [first, second, third],
  }: ESTree.CallExpression | ESTree.NewExpression) => {
    const name = text.slice(callee.start, callee.end);
    if (/logger\.(info|warn|error|fatal)$/.test(name))
      entries.push({ event: second ?? first, fields: first });
    else if (/\b(log|LogTally)$/.test(name)) entries.push({ event: second, fields: third });
    else if (/\b(infoEvent|alarm|warn)$/.test(name)) entries.push({ event: first, fields: second });
  };
  new Visitor({
    CallExpression: onCall,
    NewExpression: onCall,
    ObjectExpression: (node) => {
      if (propertyOf(node, 'level'))
        entries.push({ event: propertyOf(node, 'event'), fields: propertyOf(node, 'fields') });
    },
    VariableDeclarator: ({ id, end, init }) => definitions.push({ name: nameOf(id), end, value: init }),
    FunctionDeclaration: ({ id, body }) => functions.set(nameOf(id), body?.body.at(-1)),
  }).visit(parseSync(file, text).program);
  return { entries, definitions, functions };
}

function namesIn({ entries, definitions }: Source, functions: Source['functions']): readonly string[] {
  /** Returns the expressions that may give a node its value. */
  const valuesOf = (node: Node): readonly ESTree.Node[] => {
    if (node?.type === 'ConditionalExpression') return [node.consequent, node.alternate].flatMap(valuesOf);
    if (node?.type === 'LogicalExpression') return valuesOf(node.right);
    if (node?.type === 'ParenthesizedExpression') return valuesOf(node.expression);
    if (node?.type !== 'Identifier') return node ? [node] : [];
    return valuesOf(definitions.findLast(({ name, end }) => name === node.name && end < node.start)?.value);
  };
  const keysOf = (node: Node): readonly string[] =>
    valuesOf(node).flatMap((value) => [...keysIn(value, keysOf), ...returnedKeys(value)]);
  const returnedKeys = (node: Node): readonly string[] => {
    const last = node?.type === 'CallExpression' ? functions.get(nameOf(node.callee)) : undefined;
    return last?.type === 'ReturnStatement' ? keysIn(last.argument, returnedKeys) : [];
  };

  return entries.flatMap(({ event, fields }) => {
    const names = valuesOf(event)
      .flatMap((each) => (each.type === 'Literal' ? String(each.value) : []))
      .filter((name) => /^\w+$/.test(name));
    const owners = names.length > 0 ? names : [ANY_EVENT];
    return names.concat(owners.flatMap((name) => keysOf(fields).map((key) => `${name}.${key}`)));
  });
}

function keysIn(node: Node, keysOfSpread: (spread: Node) => readonly string[]): readonly string[] {
  if (node?.type !== 'ObjectExpression') return [];
  return node.properties.flatMap((each) =>
    each.type === 'SpreadElement' ? keysOfSpread(each.argument) : (nameOf(each.key) ?? []),
  );
}

function propertyOf({ properties }: ESTree.ObjectExpression, name: string): Node {
  return properties.filter((each) => each.type === 'Property').find(({ key }) => nameOf(key) === name)?.value;
}

function nameOf(node: Node): string | undefined {
  return node?.type === 'Identifier' ? node.name : undefined;
}
