import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, test } from 'vitest';
import { type Document, isPair, parse, parseDocument, stringify, visit } from 'yaml';
import { Kustomization } from './kustomization.ts';
import { YamlText } from './yaml/yaml-text.ts';

const folder = temporaryFolder();
const file = join(folder, 'kustomization.yaml');

function overlayOf(text: string | Buffer): Kustomization {
  writeFileSync(file, text);
  return Kustomization.read(folder);
}

async function saved(overlay: Kustomization): Promise<string> {
  await overlay.save();
  return readFileSync(file, 'utf8');
}

const withTags = (overlay: Kustomization) =>
  overlay.with(
    ['circlet-storage', 'circlet-coordinator']
      .flatMap((name) => overlay.named('images', name))
      .map(({ index }) => ({ path: ['images', index, 'newTag'], to: '2.0' })),
  );

const INITIAL = readFileSync(new URL('../../testing/kustomization-0.7.0.yaml', import.meta.url), 'utf8');
const VALUE = parse(INITIAL);

const reversed = (_key: unknown, value: unknown) =>
  value instanceof Object && !Array.isArray(value)
    ? Object.fromEntries(Object.entries(value).toReversed())
    : value;

function commented(document: Document): string {
  let count = 0;
  visit(document, {
    Scalar(key, node, path) {
      if (key === 'key' || !isPair(path.at(-1))) node.commentBefore = ` mine ${count++}: name: x`;
      if (key !== 'key') node.comment = ` mine ${count++}: digest: x`;
    },
  });
  return document.toString({ lineWidth: 0 });
}

function aliased(): string {
  const document = parseDocument(stringify(VALUE));
  const first = new Map();
  visit(document, {
    Scalar(key, node) {
      if (key === 'key') return undefined;
      if (first.has(node.value)) return document.createAlias(first.get(node.value));
      first.set(node.value, node);
      return undefined;
    },
  });
  return document.toString();
}

const FLOW = stringify(VALUE, { collectionStyle: 'flow' });
const SPELLINGS = {
  'as init writes it': INITIAL,
  'with CRLF and a byte order mark': `\uFEFF${INITIAL.replaceAll('\n', '\r\n')}`,
  'with carriage returns': INITIAL.replaceAll('\n', '\r'),
  'between document markers': `%YAML 1.1\n---\n${INITIAL}...\n---\n`,
  'without indented lists or a last line break': stringify(VALUE, { indentSeq: false }).trimEnd(),
  'with reversed keys': stringify(VALUE, reversed, { indent: 4 }),
  'in single quotes': stringify(VALUE, { defaultStringType: 'QUOTE_SINGLE', defaultKeyType: 'QUOTE_SINGLE' }),
  'in block scalars': stringify(VALUE, { defaultStringType: 'BLOCK_FOLDED', defaultKeyType: 'PLAIN' }),
  'in flow style': FLOW,
  'as JSON': JSON.stringify(VALUE),
  'with comments everywhere': commented(parseDocument(stringify(VALUE))),
  'in flow style with comments everywhere': commented(parseDocument(FLOW)),
  'with aliases': aliased(),
};

test.each(Object.entries(SPELLINGS))('an overlay %s is read and edited alike', async (_, text) => {
  const { secretGenerator, ...others } = VALUE;
  const names: string[] = secretGenerator.map(({ name }: { name: string }) => name);
  const images = VALUE.images.map((image: object) => ({ ...image, newTag: '2.0' }));
  for (const staying of [[], [0], [3, 5], [names.length - 1]]) {
    const overlay = overlayOf(text);
    expect(overlay.namespace).toBe('circlet');
    expect(overlay.generatedBy('secretGenerator')).toEqual(names);
    expect(['nats-tls', 'zone-routing'].filter((name) => overlay.hasComponent(name))).toEqual(['nats-tls']);
    expect(overlay.patchedAt('/spec/tls/0/hosts')).toEqual(['kv.example.org']);

    const going = names.filter((_name, i) => !staying.includes(i));
    const edited = await saved(withTags(overlay).withoutGenerated('secretGenerator', going));
    const rest = staying.length > 0 && { secretGenerator: staying.map((i) => secretGenerator[i]) };
    expect(parse(edited.replaceAll(/\r\n?/g, '\n').split('\n...')[0] ?? '')).toEqual({
      ...others,
      images,
      ...rest,
    });
    expect(edited.match(/# mine.*/g)).toEqual(text.match(/# mine.*/g));
  }
});

// The values are those that kustomize reads.
test.each([
  [`'[\n    {"a": 1}\n  ]'`, '[ {"a": 1} ]'],
  ['"a\r\nnamespace: b\r\n\t# c"', 'a namespace: b # c'],
  [`[\na\nb, # It's ].\n\t{c: 'd\ne'}\n]`, ['a b', { c: 'd e' }]],
  ['"a"# Mine.', 'a'],
  ['|# Mine.\n    "[a', '"[a\n'],
  [String.raw`"\' \\'"`, String.raw`' \'`],
  ['{delimiter: -, prefix: a:}', { delimiter: '-', prefix: 'a:' }],
  ['a\n  x: b', 'b'],
  [`[&a a${', *a'.repeat(199)}]`, Array(200).fill('a')],
])('a loose form that kustomize accepts is read, kept and removed (%#)', (source, x) => {
  const text = (tag: string) => `mine:\n  x: ${source}\ntag: '${tag}'\n`;
  const yaml = new YamlText(text('1'), 'the file');
  expect(yaml.value).toEqual({ mine: { x }, tag: '1' });
  expect(yaml.with([{ path: ['tag'], to: '2' }]).text).toBe(text('2'));
  expect(yaml.with([{ path: ['mine'] }]).value).toEqual({ tag: '1' });
});

test('a removal that would bring back the first value of a repeated key is refused with its line', () => {
  const overlay = new YamlText('list: [a]\nlist: [b]\n', 'the file');
  expect(() => overlay.with([{ path: ['list'] }])).toThrow(/list \(line 2, column 1\).*only once/);
});

test("moving all Secrets removes their list and init's comments on it, and no other byte", async () => {
  const overlay = overlayOf(INITIAL);
  const rest = overlay.withoutGenerated('secretGenerator', overlay.generatedBy('secretGenerator'));
  expect(await saved(rest)).toBe(INITIAL.replace(/^# Git ignores[^]*?(?=^patches:)/m, ''));
});

test.each([
  ['- name: a\n  files: [a]\n- name: b\n', '- name: b\n'],
  ['  # Above.\n  - name: a # Beside.\n\n  -   name: b\n', '  # Above.\n  # Beside.\n\n  -   name: b\n'],
  ['  [ {name: a},  {name: b} ]\r\n', '  [ {name: b} ]\r\n'],
  ['  [\n{name: a},\n\t{name: b}\n]\n', '  [\n{name: b}\n]\n'],
  ['  [{name: b}, &a {name: a}]\n', '  [{name: b}]\n'],
  ['- name: a\n  options: &same { x: 1 }\n- name: b\n  options: *same\n', '- name: b\n  options: {"x":1}\n'],
])('removing a generator from %j leaves %j', async (before, after) => {
  const text = (list: string) => `secretGenerator:\n${list}# Patches.\npatches: []\n`;
  expect(await saved(overlayOf(text(before)).withoutGenerated('secretGenerator', ['a']))).toBe(text(after));
});

test.each([
  ["newTag: '1' # Mine.", 'newTag: "1"', "newTag: '2.0' # Mine.", 'newTag: "2.0"'],
  ['newTag: &tag v1', 'newTag: *tag', 'newTag: &tag "2.0"', 'newTag: *tag'],
  ['<<: &both { newTag: v1 }', '<<: [*both]', '<<: &both { newTag: "2.0" }', '<<: [*both]'],
  ['newTag: >- # Mine.\n    v1', 'newTag: !!str 1', 'newTag: "2.0" # Mine.', 'newTag: !!str "2.0"'],
])('the tags %j and %j change in place', async (a, b, newA, newB) => {
  const text = (first: string, second: string) =>
    `images:\n- name: circlet-storage\n  ${first}\n- name: circlet-coordinator\n  ${second}\n`;
  expect(await saved(withTags(overlayOf(text(a, b))))).toBe(text(newA, newB));
});

test.each([
  '- { name: circlet-storage, newTag: &tag v1 }\n- { name: mine, newTag: *tag }',
  '- { name: mine, newTag: &tag v1 }\n- { name: circlet-storage, newTag: *tag }',
  '- &ours { name: circlet-storage, newTag: v1 }\n- { <<: *ours, name: mine }',
  '- &mine { name: mine, newTag: v1 }\n- { <<: *mine, name: circlet-storage }',
])('another image keeps a tag that it shares through an anchor: %j', async (list) => {
  const { images } = parse(await saved(withTags(overlayOf(`images:\n${list}\n`))), { merge: true });
  expect(images).toContainEqual({ name: 'mine', newTag: 'v1' });
  expect(images).toContainEqual({ name: 'circlet-storage', newTag: '2.0' });
});

test.each([
  (text: string) => Buffer.from(`\uFEFF${text}`, 'utf16le'),
  (text: string) => Buffer.from(`\uFEFF${text}`, 'utf16le').swap16(),
])('a file in UTF-16 stays in it (%#)', async (encode) => {
  const text = (tag: string) => `images: [{ name: circlet-storage, newTag: "${tag}" }] # Grüße\n`;
  await withTags(overlayOf(encode(text('1')))).save();
  expect(readFileSync(file)).toEqual(encode(text('2.0')));
});

test.each([
  '- { op: add, path: /spec/maxReplicas, value: 4 }',
  '# - { op: add, path: /spec/maxReplicas, value: 9 }\n- value: 4\n  path: "/spec/maxReplicas"\n  op: replace',
  '[{"op": "add", "path": "/spec", "value": {"maxReplicas": 4}}]',
  'kind: HorizontalPodAutoscaler\nspec:\n  maxReplicas: 4 # Not 9.',
])('the patch %j sets a maximum of 4', (patch) => {
  expect(overlayOf(stringify({ patches: [{ patch }] })).patchedAt('/spec/maxReplicas')).toEqual([4]);
});

test.each([
  ["a: 'b\nc: d\ne: f\n", 'Missing closing .quote'],
  ['a: [\nb]\nc: "\\q"\n', 'Invalid escape.* at line 3, column 5'],
  ['images:\n\t- name: a\n', 'Tabs are not allowed'],
  ['images: [a\n', 'line 2'],
  ['namespace: *missing\n', 'Unresolved alias'],
  ['images: &self [*self]\n', 'circular'],
  [Buffer.from('# Grüße\n', 'latin1'), 'save it as UTF-8'],
])('%j is refused with the cause', (text, cause) => {
  expect(() => overlayOf(text)).toThrow(new RegExp(`kustomization.yaml is not valid YAML.*${cause}`));
});

test.each(['', '# namespace: shop', 'namespace: shop/pods', 'namespace: 7'])(
  '%j names no namespace',
  (text) => {
    expect(() => overlayOf(text).namespace).toThrow('names no namespace');
  },
);

test.each([
  ['a: 1\n<<: {a: 2}\n', ['line 2, column 1']],
  ['b: 1\n<<: {a: 2}\na: 1\n', []],
])('a merge key is reported only if it overrides a key above it: %j', (text, positions) => {
  expect(new YamlText(text, 'the file').lateMerges).toEqual(positions);
});
