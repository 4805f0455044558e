import type { RefObject } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { currentAddress, onNavigation } from './router.tsx';

/** Finds an element again after its page has been built anew: it is the nth of those that look alike. */
interface Mark {
  readonly tag: string;
  readonly look: string;
  readonly nth: number;
}

/** Where the user was on a page. */
interface Place {
  readonly top: number;
  /** The boxes that were scrolled. */
  readonly boxes: readonly (Mark & ScrollToOptions)[];
  readonly focus: Mark | undefined;
}

const TOP: Place = { top: 0, boxes: [], focus: undefined };
const USER_INPUTS = ['keydown', 'pointerdown', 'wheel'];

/**
 * Gives the user back their scroll positions and the keyboard's focus when they return to an address, either through
 * the history or from another `view`. A view that they have not seen yet starts at its top, as after a page load.
 */
export function usePlaces(root: RefObject<HTMLElement | null>, view: string): void {
  const places = useRef(new Map<string, Place>()).current;
  const last = useRef({ view, isByHistory: false }).current;
  const address = currentAddress();
  useLayoutEffect(() => {
    const main = root.current as HTMLElement;
    const leaving = new AbortController();
    const { signal } = leaving;
    history.scrollRestoration = 'manual';
    const place = places.get(address);
    if (last.view !== view || (last.isByHistory && place)) restore(main, place ?? TOP, signal);
    last.view = view;
    // A click on the navigation takes the focus out of the page before the page is left.
    let focused = document.activeElement;
    main.addEventListener('focusin', () => (focused = document.activeElement), { signal });
    onNavigation(signal, ({ type }) => {
      last.isByHistory = type === 'popstate';
      places.set(address, placeIn(main, focused));
    });
    return () => leaving.abort();
  }, [address]);
}

function placeIn(main: HTMLElement, focused: Element | null): Place {
  const markOf = (element: Element): Mark => {
    const kind = { tag: element.localName, look: lookOf(element) };
    return { ...kind, nth: alike(main, kind).indexOf(element as HTMLElement) };
  };
  return {
    top: scrollY,
    boxes: [...main.querySelectorAll('div, pre, textarea')]
      .filter((box) => box.scrollTop > 0 || box.scrollLeft > 0)
      .map((box) => ({ ...markOf(box), top: box.scrollTop, left: box.scrollLeft })),
    focus: focused && focused !== main && main.contains(focused) ? markOf(focused) : undefined,
  };
}

/** A page fills as its requests are answered, so this tries again after each change, until the user takes over. */
function restore(main: HTMLElement, { top, boxes, focus }: Place, signal: AbortSignal): void {
  const find = (mark: Mark): HTMLElement | undefined => alike(main, mark)[mark.nth];
  const attempt = (): void => {
    scrollTo({ top });
    for (const box of boxes) find(box)?.scrollTo(box);
    const isFocusFree = document.activeElement === main || !main.contains(document.activeElement);
    if (isFocusFree) ((focus && find(focus)) ?? main).focus({ preventScroll: true });
    const isFound = [...boxes, ...(focus ? [focus] : [])].every((mark) => find(mark) !== undefined);
    if (isFound && top - scrollY < 1) stop();
  };
  const changes = new MutationObserver(attempt);
  const stop = (): void => changes.disconnect();
  changes.observe(main, { childList: true, subtree: true });
  for (const type of USER_INPUTS) addEventListener(type, stop, { signal, passive: true });
  signal.addEventListener('abort', stop);
  attempt();
}

function alike(main: HTMLElement, { tag, look }: Omit<Mark, 'nth'>): HTMLElement[] {
  return [...main.querySelectorAll<HTMLElement>(tag)].filter((each) => lookOf(each) === look);
}

function lookOf(element: Element): string {
  const name = element.getAttribute('href') ?? element.ariaLabel;
  return name ?? (element.matches('button, summary') ? element.textContent : element.className);
}
