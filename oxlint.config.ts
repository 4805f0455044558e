import { type DummyRuleMap, defineConfig } from 'oxlint';

/**
 * Enforces design principles 1 (cores are pure) and 2 (imports go one way) of docs/internals/architecture.md.
 * The rules are allow-lists, so a new Node global or workspace is forbidden until it is listed.
 * tools/scripts/lint.long.test.ts checks that each rule rejects a violation.
 */

/** The workspaces that the source of each workspace may import, or the folders of them. */
const LADDER = {
  shared: [],
  otel: [],
  client: ['shared/api'],
  cli: ['shared/api', 'client', 'coordinator/reconcile'],
  storage: ['shared', 'otel'],
  console: ['shared', 'client'],
  coordinator: ['shared', 'otel', 'console'],
  simulator: ['shared', 'storage', 'coordinator'],
  cluster: ['shared', 'client', 'otel', 'storage', 'coordinator'],
} as const satisfies Record<string, readonly string[]>;

/** Top-level folders that are not part of the product. */
const ROOT_FOLDERS = ['tools', 'examples', 'docs'];

/** Globals whose results depend only on their arguments. */
const PURE_GLOBALS = new Set(
  (
    'Array ArrayBuffer BigInt BigInt64Array BigUint64Array Boolean DataView Error Float64Array Infinity Int32Array JSON ' +
    'Map Math NaN Number Object RangeError RegExp Set String Symbol SyntaxError TypeError Uint16Array Uint32Array ' +
    'TextDecoder TextEncoder Uint8Array atob btoa isFinite isNaN parseFloat parseInt structuredClone undefined'
  ).split(' '),
);

/** Node provides these per module, so they are not properties of `globalThis`. */
const MODULE_GLOBALS = ['require', 'module', 'exports', '__dirname', '__filename'];

const IMPURE_GLOBALS = [...Object.getOwnPropertyNames(globalThis), ...MODULE_GLOBALS].filter(
  (name) => !PURE_GLOBALS.has(name),
);

interface Forbidden {
  readonly regex: string;
  readonly message: string;
}

const NO_SQLITE: Forbidden = {
  regex: '^node:sqlite$|/sqlite/',
  message: 'SQLite stays in storage/src/sqlite. Use the interfaces in storage/src/engines.',
};

const NO_ROCKSDB: Forbidden = {
  regex: '^@harperfast/|/rocksdb/',
  message: 'RocksDB stays in storage/src/rocksdb. Use the interfaces in storage/src/engines.',
};

function forbidImports(...patterns: Forbidden[]): DummyRuleMap {
  return allowEnginesAndForbid(NO_SQLITE, NO_ROCKSDB, ...patterns);
}

function allowEnginesAndForbid(...patterns: Forbidden[]): DummyRuleMap {
  return { 'no-restricted-imports': ['error', { patterns }] };
}

/** Returns a pattern for text that does not begin with `prefix`. The linter's regular expressions cannot look ahead. */
function otherThan(prefix: string): string {
  return `(${Array.from(prefix, (letter, i) => `${prefix.slice(0, i)}[^${letter}]`).join('|')})`;
}

/** Forbids the workspaces that `LADDER` does not list, and relative paths that would bypass that check. */
function ladder(workspace: keyof typeof LADDER, ...more: readonly string[]): readonly Forbidden[] {
  const all = Object.keys(LADDER) as (keyof typeof LADDER)[];
  const below: readonly string[] = [...LADDER[workspace], ...more];
  const others = all
    .filter((name) => !below.includes(name))
    .map((name) => {
      const folder = below.find((each) => each.startsWith(`${name}/`));
      return folder === undefined
        ? `${name}(/|$)`
        : `${name}/${otherThan(`${folder.slice(name.length + 1)}/`)}`;
    })
    .join('|');
  return [
    {
      regex: `^@circlet/(${others})`,
      message: `${workspace} may import ${below.join(', ') || 'no other workspace'}.`,
    },
    {
      regex: `^\\..*/((${all.join('|')})/(src|bin|e2e)|${ROOT_FOLDERS.join('|')})/`,
      message: 'Import another workspace by its package name.',
    },
    { regex: '^\\./(.*/)?\\.\\./', message: 'Put all "../" segments at the start of the path.' },
    {
      // The simulator is a test tool itself, so it may use test helpers.
      regex: workspace === 'simulator' ? '\\.test\\.ts$' : '/testing/|\\.test\\.ts$',
      message: 'Product code must not import tests or test helpers, which are exempt from these rules.',
    },
  ];
}

const PURE: DummyRuleMap = {
  'oxc/no-async-await': 'error',
  'no-restricted-globals': ['error', ...IMPURE_GLOBALS],
  'no-restricted-properties': ['error', { object: 'Math', property: 'random' }],
};

const NO_NODE = {
  regex: '^node:',
  message: 'Import Node modules through node/, so that only it and server/ depend on the runtime.',
};

const NO_IO = { regex: '/io/', message: 'Pure code must not import io/.' };

const NO_POD = {
  regex: '^(\\.\\./)+(pod|serve|main|options)\\.ts$',
  message: 'This layer depends on a port, not on the pod that wires it up.',
};

const NO_HTTP = {
  regex: '/http/',
  message: 'service/ and auth/ are below the HTTP layer and must not import it.',
};

const NO_SERVER = {
  regex: '^(\\.\\.?/)+server/',
  message: 'server/ is the top layer. Only main.ts and serve.ts import it.',
};

const NO_OTHER_FOLDER = {
  regex: '^\\.\\./',
  message: 'node/ is the bottom layer and must not import the rest of the coordinator.',
};

/** `above` matches the paths that lead out of the core. */
function coreRules(workspace: 'storage' | 'coordinator', above: string): DummyRuleMap {
  return {
    ...PURE,
    ...forbidImports(
      { regex: '^[^.@]|^@[^c]|^@c[^i]', message: 'A core must not import packages or Node modules.' },
      {
        regex: '^@circlet/(shared/api|client|otel)',
        message: 'A core may import only itself and the pure parts of shared.',
      },
      { regex: above, message: 'A core must not import the layers above it.' },
      NO_IO,
      ...ladder(workspace),
    ),
  };
}

export default defineConfig({
  plugins: ['typescript', 'unicorn', 'oxc', 'import', 'promise', 'vitest'],
  categories: { correctness: 'error', suspicious: 'error' },
  rules: {
    'typescript/no-floating-promises': 'error',
    'typescript/no-explicit-any': 'error',
    'typescript/consistent-type-imports': 'error',
    'no-console': 'error',
    'import/no-cycle': 'error',
    'import/no-unassigned-import': [
      'error',
      { allow: ['**/*.css', '**/require-node.mjs', '**/no-fast-calls.mjs', 'reflect-metadata'] },
    ],
    eqeqeq: 'error',
    'no-underscore-dangle': 'off',
    'typescript/no-unsafe-type-assertion': 'off',
    'unicorn/no-new-array': 'off',
    // The compiler's `noImplicitReturns` checks this, and allows `return f()` in a function that returns nothing.
    'typescript/consistent-return': 'off',
    // It rejects `void (await f())`, which drops a result that a callback must not return.
    'typescript/no-meaningless-void-operator': 'off',
  },
  // A later override replaces a rule's earlier options, so each override repeats all restrictions of its folder.
  overrides: [
    ...(Object.keys(LADDER) as (keyof typeof LADDER)[]).map((workspace) => ({
      files: [`${workspace}/src/**/*.{ts,tsx}`],
      rules: forbidImports(...ladder(workspace)),
    })),
    // The command reads a file of settings, and words the errors of files, as the servers do.
    {
      files: ['cli/src/main.ts', 'cli/src/output/failure.ts', 'cli/src/support/token-source.ts'],
      rules: forbidImports(...ladder('cli', 'shared')),
    },
    // An overlay holds the servers' secrets file. The commands load this folder on demand.
    // The stored form of a lock is fixed, and has one definition.
    { files: ['cli/src/support/locks.ts'], rules: forbidImports(...ladder('cli', 'shared')) },
    { files: ['cli/src/kubernetes/*.ts'], rules: forbidImports(...ladder('cli', 'shared')) },
    // Reading a backup without a cluster needs the servers' formats. The commands load this folder on demand.
    {
      files: ['cli/src/backups/offline/*.ts'],
      rules: forbidImports(...ladder('cli', 'shared', 'storage', 'coordinator')),
    },
    {
      files: ['coordinator/src/**/*.ts'],
      rules: {
        'unicorn/prefer-node-protocol': 'error',
        ...forbidImports(NO_SERVER, NO_NODE, ...ladder('coordinator')),
      },
    },
    { files: ['coordinator/src/{main,serve}.ts'], rules: forbidImports(NO_NODE, ...ladder('coordinator')) },
    { files: ['coordinator/src/server/**/*.ts'], rules: forbidImports(NO_POD, ...ladder('coordinator')) },
    {
      files: ['coordinator/src/node/**/*.ts'],
      rules: forbidImports(NO_OTHER_FOLDER, ...ladder('coordinator')),
    },
    // The command runs merge modules too, and must not load a coordinator for that.
    {
      files: ['coordinator/src/reconcile/**/*.ts'],
      rules: forbidImports(
        { regex: '^\\.\\./|^@circlet/(otel|console)', message: 'reconcile/ may import only shared.' },
        ...ladder('coordinator'),
      ),
    },
    {
      files: ['shared/src/**/*.ts'],
      rules: {
        ...PURE,
        ...forbidImports(
          { regex: '^[^.]', message: 'shared is pure and may import only itself.' },
          NO_IO,
          { regex: '/api/', message: 'The HTTP schemas build on the rest of shared.' },
          ...ladder('shared'),
        ),
      },
    },
    // These parts of shared are not pure: one does I/O, and the other uses a library.
    {
      files: ['shared/src/{io,api}/**/*.ts'],
      rules: {
        'oxc/no-async-await': 'off',
        'no-restricted-globals': 'off',
        'no-restricted-properties': 'off',
        ...forbidImports(...ladder('shared')),
      },
    },
    ...(['storage', 'coordinator'] as const).flatMap((workspace) => [
      { files: [`${workspace}/src/core/**/*.ts`], rules: coreRules(workspace, '^\\.\\./') },
      // In a subfolder of a core, one "../" stays inside the core.
      { files: [`${workspace}/src/core/*/*.ts`], rules: coreRules(workspace, '^\\.\\./\\.\\./') },
    ]),
    { files: ['storage/src/engines/**/*.ts'], rules: forbidImports(NO_POD, ...ladder('storage')) },
    {
      files: ['storage/src/sqlite/**/*.ts'],
      rules: allowEnginesAndForbid(NO_ROCKSDB, NO_POD, ...ladder('storage')),
    },
    // Node has no file lock but that of its module `node:sqlite`.
    {
      files: ['storage/src/engines/durable/store-lock.ts'],
      rules: allowEnginesAndForbid(
        { ...NO_SQLITE, regex: '/sqlite/' },
        NO_ROCKSDB,
        NO_POD,
        ...ladder('storage'),
      ),
    },
    {
      files: ['storage/src/rocksdb/**/*.ts'],
      rules: allowEnginesAndForbid(NO_SQLITE, NO_POD, ...ladder('storage')),
    },
    {
      files: ['storage/src/engines/data-directory.ts'],
      rules: allowEnginesAndForbid(NO_POD, ...ladder('storage')),
    },
    {
      files: ['simulator/src/world/disks/*.ts'],
      rules: allowEnginesAndForbid(NO_ROCKSDB, ...ladder('simulator')),
    },
    {
      files: ['coordinator/src/http/**/*.ts'],
      rules: forbidImports(NO_POD, NO_SERVER, NO_NODE, ...ladder('coordinator')),
    },
    {
      files: ['coordinator/src/{service,auth}/**/*.ts'],
      rules: forbidImports(NO_POD, NO_HTTP, NO_SERVER, NO_NODE, ...ladder('coordinator')),
    },
    {
      files: ['cluster/src/**/*.ts'],
      rules: forbidImports(
        {
          regex: '^@circlet/(storage|coordinator)/core/',
          message: 'Only the simulator imports both cores. Start pods through pod.ts.',
        },
        ...ladder('cluster'),
      ),
    },
    {
      files: ['**/*.test.ts', '*/testing/**/*.ts'],
      rules: {
        'oxc/no-async-await': 'off',
        'no-restricted-globals': 'off',
        'no-restricted-properties': 'off',
        'no-restricted-imports': 'off',
        'vitest/no-conditional-expect': 'off',
        'vitest/valid-expect': ['error', { maxArgs: 2 }],
        'vitest/expect-expect': ['error', { assertFunctionNames: ['expect', 'expect*', 'fc.assert'] }],
        'unicorn/consistent-function-scoping': 'off',
      },
    },
    // Tests pass stand-ins and bad input by casts.
    {
      files: ['**/*.test.ts', '**/testing/**', 'simulator/src/scenarios/**'],
      rules: { 'typescript/no-unsafe-class-instance-assignment': 'off', 'typescript/no-unsafe-never': 'off' },
    },
    // These call their private methods as `this[name]()`, which the rule does not follow.
    {
      files: ['simulator/src/swarm/variables/writer.ts', 'tools/chaos/faults.ts'],
      rules: { 'no-unused-private-class-members': 'off' },
    },
  ],
  ignorePatterns: ['**/dist/**'],
});
