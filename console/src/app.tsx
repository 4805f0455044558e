import type { ConsoleSettings } from '@circlet/shared/api/console.ts';
import { CircletError } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { StreamNotice } from './break-it/stream.tsx';
import { LateFailures } from './keys/writes.tsx';
import { PAGES } from './pages.ts';
import { Layout } from './shell/layout.tsx';
import { loadSettings, openSession, SessionContext } from './shell/session.ts';
import { SignIn } from './shell/sign-in.tsx';
import { storedToken, storeToken } from './shell/token.ts';
import { type Load, useLoad } from './ui/load.ts';
import { Loaded, reasonOf } from './ui/states.tsx';

const REFUSED = 'The cluster does not know this token, or it has expired.';

export function App(): VNode {
  const settings = useLoad(loadSettings, []);
  if (settings.data === undefined) return <Waiting load={settings} what="the console's settings" />;
  return <Gate settings={settings.data} />;
}

/** Asks for a token where the cluster needs one. Dropping the token drops every page and its data. */
function Gate({ settings }: { readonly settings: ConsoleSettings }): VNode {
  const [token, setToken] = useState(settings.needsToken ? storedToken() : undefined);
  const [refusal, setRefusal] = useState<string>();
  const adopt = (next: string | undefined, why?: string): void => {
    storeToken(next);
    setToken(next);
    setRefusal(why);
  };
  if (settings.needsToken && token === undefined)
    return <SignIn refusal={refusal} onToken={(next) => adopt(next)} />;
  return <Connected settings={settings} token={token} signOut={(why) => adopt(undefined, why)} />;
}

interface ConnectedProps {
  readonly settings: ConsoleSettings;
  readonly token: string | undefined;
  readonly signOut: (why?: string) => void;
}

function Connected({ settings, token, signOut }: ConnectedProps): VNode {
  const session = useLoad(
    (signal) => {
      // A late answer to an earlier token must not sign out the next one.
      const onRefused = () => (signal.aborted ? undefined : signOut(REFUSED));
      return openSession(settings, { token, onRefused }, signal);
    },
    [token],
  );
  const { error } = session;
  useEffect(() => {
    // A valid JWT whose roles have no rights.
    if (error instanceof CircletError && error.code === 'forbidden') signOut(reasonOf(error));
  }, [error]);
  if (session.data === undefined) return <Waiting load={session} what="your rights" />;
  return (
    <SessionContext value={session.data}>
      <Layout pages={PAGES} onSignOut={() => signOut()}>
        <StreamNotice />
        <LateFailures />
      </Layout>
    </SessionContext>
  );
}

function Waiting({ load, what }: { readonly load: Load<unknown>; readonly what: string }): VNode {
  return (
    <main>
      <Loaded load={load} what={what}>
        {() => null}
      </Loaded>
    </main>
  );
}
