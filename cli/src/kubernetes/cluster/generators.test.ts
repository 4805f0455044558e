import { expect, test } from 'vitest';
import { generatedBy, withoutGenerated } from './generators.ts';

test.each([
  {
    layout: 'as init writes it',
    ours: '  # Reloaded.\n  - name: a\n    files: [a]\n    # name: mine\n    options: { disableNameSuffixHash: true }\n',
    mine: '  # Mine.\n  - name: mine\n    envs:\n      - mine.env\n      # - other.env\n',
  },
  { layout: 'as "kustomize edit" writes it', ours: '- files:\n  - a\n  name: a\n', mine: '- name: mine\n' },
  {
    layout: 'with flow mappings and CRLF',
    ours: '  - { name: "a", files: [a] }\r\n',
    mine: '  - name: mine\r\n',
  },
])('a generator is removed from a list $layout, and the rest stays', ({ ours, mine }) => {
  const text = (list: string) => `namespace: n\nsecretGenerator:\n${list}# Patches.\npatches:\n- name: a\n`;
  for (const list of [ours + mine, mine + ours]) {
    expect(generatedBy(text(list), 'secretGenerator').toSorted()).toEqual(['a', 'mine']);
    expect(withoutGenerated(text(list), 'secretGenerator', ['a'])).toBe(text(mine));
  }
  expect(withoutGenerated(text(ours), 'secretGenerator', ['a'])).toBe(
    'namespace: n\n# Patches.\npatches:\n- name: a\n',
  );
});
