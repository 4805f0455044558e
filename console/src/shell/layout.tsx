import type { ConsoleSettings } from '@circlet/shared/api/console.ts';
import type { ComponentType, VNode } from 'preact';
import { useEffect, useErrorBoundary, useRef } from 'preact/hooks';
import { PageHeader } from '../ui/parts.tsx';
import { Failure } from '../ui/states.tsx';
import { href, Link, useRoute } from './router.tsx';
import { useSession } from './session.ts';
import './layout.css';

export interface Page {
  readonly path: string;
  readonly title: string;
  readonly View: ComponentType;
  readonly isOffered?: (settings: ConsoleSettings) => boolean;
}

interface LayoutProps {
  readonly pages: readonly Page[];
  readonly onSignOut: () => void;
}

export function Layout({ pages, onSignOut }: LayoutProps): VNode {
  const { settings, name } = useSession();
  const route = useRoute();
  const offered = pages.filter(({ isOffered }) => isOffered?.(settings) ?? true);
  const current = offered.find(({ path }) => path === route.page);
  const main = useRef<HTMLElement>(null);
  const shown = useRef(route.page);
  useEffect(() => {
    document.title = `${current?.title ?? 'No such page'} · Circlet`;
    if (shown.current === route.page) return;
    shown.current = route.page;
    // As after a page load, the keyboard and a screen reader continue at the top of the new page.
    scrollTo(0, 0);
    if (!main.current?.contains(document.activeElement)) main.current?.focus({ preventScroll: true });
  }, [route.page]);
  return (
    <>
      <a class="skip" href="#main">
        Skip to the content
      </a>
      <header class="top">
        <span class="brand">Circlet</span>
        <nav aria-label="Pages">
          {offered.map((page) => (
            <Link key={page.path} to={href(page.path)} isCurrent={page === current}>
              {page.title}
            </Link>
          ))}
        </nav>
        {settings.needsToken && (
          <span class="row account">
            <span class="muted">{name}</span>
            <button type="button" class="small" onClick={onSignOut}>
              Sign out
            </button>
          </span>
        )}
      </header>
      <main id="main" ref={main} tabIndex={-1}>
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
