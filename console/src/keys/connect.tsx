import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { useSession } from '../shell/session.ts';
import { Card } from '../ui/parts.tsx';
import { type KeySpace, kindOf } from './address.ts';
import { type Language, SNIPPETS } from './snippets.ts';

/** Code that reaches these keys from a program. It never shows the token. */
export function Connect({ space }: { readonly space: KeySpace }): VNode {
  const { needsToken } = useSession().settings;
  const [language, setLanguage] = useState<Language>('JavaScript');
  const choice = (
    <select
      aria-label="Language"
      value={language}
      onChange={({ currentTarget }) => setLanguage(currentTarget.value as Language)}
    >
      {Object.keys(SNIPPETS).map((each) => (
        <option key={each}>{each}</option>
      ))}
    </select>
  );
  const hint = `This code writes the ${kindOf(space)} key "hello" and reads it.${needsToken ? ' Set CIRCLET_TOKEN to your token first.' : ''}`;
  return (
    <Card title="Connect" hint={hint} actions={choice}>
      <pre>{SNIPPETS[language]({ ...space, url: location.origin, needsToken })}</pre>
    </Card>
  );
}
