import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { Card, Notice } from '../ui/parts.tsx';

interface SignInProps {
  /** Why the last token was dropped, if it was. */
  readonly refusal: string | undefined;
  readonly onToken: (token: string) => void;
}

const TOKEN = /^[\x21-\x7e]+$/;

export function SignIn({ refusal, onToken }: SignInProps): VNode {
  const [problem, setProblem] = useState(refusal);
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => {
    document.title = 'Sign in · Circlet';
    field.current?.focus();
  }, []);
  const submit = (event: Event): void => {
    event.preventDefault();
    const token = (field.current?.value ?? '').trim().replace(/^Bearer\s+/i, '');
    if (TOKEN.test(token)) onToken(token);
    else setProblem('A token consists of ASCII characters, without spaces.');
  };
  return (
    <main class="sign-in">
      <h1 class="brand">Circlet</h1>
      <Card
        title="This cluster needs a token"
        hint="The console shows what the token may see, and keeps it only for this tab."
      >
        {problem && (
          <Notice tone="bad" title="You are not signed in.">
            {problem}
          </Notice>
        )}
        <form class="stack" onSubmit={submit}>
          <label class="field">
            Token
            <input ref={field} type="password" autocomplete="off" required />
          </label>
          <button type="submit" class="primary">
            Sign in
          </button>
        </form>
        <p class="muted">
          An operator creates one with <code>circlet token</code>. If the cluster trusts your identity
          provider, its JWT works too.
        </p>
      </Card>
    </main>
  );
}
