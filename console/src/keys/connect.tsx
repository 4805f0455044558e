import type { VNode } from 'preact';
import { useKeptState } from '../shell/kept.ts';
import { useSession } from '../shell/session.ts';
import { Copyable } from '../ui/copyable.tsx';
import { Card } from '../ui/parts.tsx';
import { type KeySpace, kindOf } from './address.ts';
import { CLONE, type Language, SNIPPETS } from './snippets.ts';

/** Code that reaches these keys from a program. It never shows the token. */
export function Connect({ space }: { readonly space: KeySpace }): VNode {
  const { needsToken } = useSession().settings;
  const [language, setLanguage] = useKeptState<Language>('language', 'JavaScript');
  const { install, file, run } = SNIPPETS[language]({ ...space, url: location.origin, needsToken });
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
      {install !== undefined && (
        <Copyable caption={`Install (replace ${CLONE} with your clone of Circlet)`} text={install} />
      )}
      {file && <Copyable caption={`Save as ${file.name}`} text={file.code} />}
      <Copyable caption="Run" text={run} />
    </Card>
  );
}
