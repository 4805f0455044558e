import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useMemo, useState } from 'preact/hooks';

const BASE = '/console';
const NAVIGATED = 'circlet-navigated';

/** `/console/keys?bucket=b` is the page `keys`. Keys go in the query, where any text is safe. */
export interface Route {
  readonly page: string;
  readonly params: URLSearchParams;
}

export type Params = Readonly<Record<string, string | undefined>>;

/** Returns the address of a page. Undefined and empty parameters are left out. */
export function href(page: string, params: Params = {}): string {
  const given = Object.entries(params).filter((entry): entry is [string, string] => Boolean(entry[1]));
  const query = new URLSearchParams(given).toString();
  return `${BASE}${page && `/${page}`}${query && `?${query}`}`;
}

/** With `replace`, the step adds no history entry, which suits typing in a field. */
export function navigate(to: string, { replace = false }: { readonly replace?: boolean } = {}): void {
  if (replace || to === currentAddress()) history.replaceState(null, '', to);
  else history.pushState(null, '', to);
  dispatchEvent(new Event(NAVIGATED));
}

export const currentAddress = (): string => location.pathname + location.search;

/** Calls `listener` when the address has changed, while the page of the former one still shows. */
export function onNavigation(signal: AbortSignal, listener: (event: Event) => void): void {
  for (const type of ['popstate', NAVIGATED]) addEventListener(type, listener, { signal });
}

export function useRoute(): Route {
  const [, setSeen] = useState(currentAddress);
  useLayoutEffect(() => {
    const listening = new AbortController();
    onNavigation(listening.signal, () => setSeen(currentAddress()));
    return () => listening.abort();
  }, []);
  const { pathname, search } = location;
  return useMemo(
    () => ({ page: pathname.slice(BASE.length + 1).replace(/\/$/, ''), params: new URLSearchParams(search) }),
    [pathname, search],
  );
}

interface LinkProps {
  readonly to: string;
  readonly class?: string | undefined;
  readonly title?: string | undefined;
  readonly isCurrent?: boolean | undefined;
  readonly children: ComponentChildren;
}

/** A link within the console. A click with a modifier key is left to the browser. */
export function Link({ to, isCurrent, ...rest }: LinkProps): VNode {
  const onClick = (event: MouseEvent): void => {
    if (event.button !== 0 || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    navigate(to);
  };
  return <a {...rest} href={to} aria-current={isCurrent ? 'page' : undefined} onClick={onClick} />;
}
