import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';

/** Code with a caption and a Copy button. */
export function Copyable({ caption, text }: { readonly caption: string; readonly text: string }): VNode {
  const code = useRef<HTMLPreElement>(null);
  const [last, setLast] = useState<{ readonly text: string; readonly news: string }>();
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(text);
      setLast({ text, news: 'Copied.' });
    } catch {
      // A page on plain HTTP has no clipboard, unless it is on loopback, and the user can refuse access.
      getSelection()?.selectAllChildren(code.current as HTMLPreElement);
      setLast({ text, news: 'The browser allows no copy. The text is selected.' });
    }
  };
  return (
    <figure class="copyable" aria-label={caption}>
      <figcaption class="row">
        <span>{caption}</span>
        <span class="muted" role="status">
          {last?.text === text && last.news}
        </span>
        <button type="button" class="small" onClick={() => void copy()}>
          Copy
        </button>
      </figcaption>
      <pre ref={code}>{text}</pre>
    </figure>
  );
}
