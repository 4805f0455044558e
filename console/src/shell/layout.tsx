import type { ConsoleSettings } from '@circlet/shared/api/console.ts';
import type { ComponentChildren, ComponentType, VNode } from 'preact';
import { useEffect, useErrorBoundary, useRef } from 'preact/hooks';
import { SignOut } from '../keys/sign-out.tsx';
import { PageHeader } from '../ui/parts.tsx';
import { Failure } from '../ui/states.tsx';
import { useSteadyFocus } from './focus.ts';
import { usePlaces } from './place.ts';
import { currentAddress, href, Link, useRoute } from './router.tsx';
import { useSession } from './session.ts';
import './layout.css';

export interface Page {
  readonly path: string;
  readonly title: string;
  readonly View: ComponentType;
  /** The parameter with which the page shows one thing in place of its list. */
  readonly detail?: string;
  readonly isOffered?: (settings: ConsoleSettings) => boolean;
}

interface LayoutProps {
  readonly pages: readonly Page[];
  readonly onSignOut: () => void;
  /** Shown above every page. */
  readonly children: ComponentChildren;
}

export function Layout({ pages, onSignOut, children }: LayoutProps): VNode {
  const { settings, name } = useSession();
  const route = useRoute();
  const offered = pages.filter(({ isOffered }) => isOffered?.(settings) ?? true);
  const current = offered.find(({ path }) => path === route.page);
  const main = useRef<HTMLElement>(null);
  const isDetail = current?.detail !== undefined && route.params.has(current.detail);
  usePlaces(main, `${route.page} ${isDetail}`);
  useSteadyFocus(main);
  // The tab of another page leads back to the search that the user has left there.
  const addresses = useRef(new Map<Page | undefined, string>()).current;
  if (!isDetail) addresses.set(current, currentAddress());
  const addressOf = (page: Page): string => (page !== current && addresses.get(page)) || href(page.path);
  useEffect(() => {
    document.title = `${current?.title ?? 'No such page'} · Circlet`;
  }, [current]);
  return (
    <>
      <a class="skip" href="#main">
        Skip to the content
      </a>
      <header class="top">
        <span class="brand">Circlet</span>
        <nav aria-label="Pages">
          {offered.map((page) => (
            <Link key={page.path} to={addressOf(page)} isCurrent={page === current}>
              {page.title}
            </Link>
          ))}
        </nav>
        {settings.needsToken && (
          <span class="row account">
            <span class="muted">{name}</span>
            <SignOut onSignOut={onSignOut} />
          </span>
        )}
      </header>
      <main id="main" ref={main} tabIndex={-1}>
        {children}
        <Guarded key={route.page} View={current?.View ?? NoSuchPage} />
      </main>
    </>
  );
}

/** Keeps the navigation working if a page throws. */
function Guarded({ View }: Pick<Page, 'View'>): VNode {
  const [error, reset] = useErrorBoundary((thrown) => reportError(thrown));
  return error === undefined ? <View /> : <Failure title="This page failed." error={error} retry={reset} />;
}

function NoSuchPage(): VNode {
  return (
    <PageHeader title="No such page">
      This coordinator offers no page at this address. Go to the <Link to={href('')}>overview</Link>.
    </PageHeader>
  );
}
