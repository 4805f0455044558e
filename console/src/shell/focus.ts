import type { RefObject } from 'preact';
import { useLayoutEffect } from 'preact/hooks';

/**
 * A browser drops the keyboard's focus when its element moves or goes. This gives it back to the element, or else to
 * the nearest part of the page that is still there, so that Tab continues from the same spot.
 */
export function useSteadyFocus(root: RefObject<HTMLElement | null>): void {
  useLayoutEffect(() => {
    const main = root.current as HTMLElement;
    const stopping = new AbortController();
    const { signal } = stopping;
    /** The focused element and its ancestors, the innermost first. */
    let path: readonly EventTarget[] = [];
    addEventListener('focusin', (event) => (path = event.composedPath()), { signal });
    addEventListener('pointerdown', () => (path = []), { signal });
    const changes = new MutationObserver(() => {
      if (document.activeElement !== document.body) return;
      const heir = path.filter((each) => each instanceof HTMLElement).find((each) => main.contains(each));
      if (heir === undefined) return;
      if (heir.tabIndex < 0) heir.tabIndex = -1;
      heir.focus({ preventScroll: true });
    });
    changes.observe(main, { childList: true, subtree: true });
    return () => {
      stopping.abort();
      changes.disconnect();
    };
  }, []);
}
