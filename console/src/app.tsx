import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import { PAGES } from './pages.ts';
import { Layout } from './shell/layout.tsx';
import { loadSettings, newSession, SessionContext } from './shell/session.ts';
import { useLoad } from './ui/load.ts';
import { Loaded } from './ui/states.tsx';

export function App(): VNode {
  const settings = useLoad(loadSettings, []);
  const session = useMemo(() => settings.data && newSession(settings.data), [settings.data]);
  return (
    <Loaded load={settings} what="the console's settings">
      {() => (
        <SessionContext value={session}>
          <Layout pages={PAGES} />
        </SessionContext>
      )}
    </Loaded>
  );
}
