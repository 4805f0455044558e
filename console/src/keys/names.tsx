import type { VNode } from 'preact';
import { Notice } from '../ui/parts.tsx';

/** Characters that have no glyph, that reorder their neighbours, or that HTML would collapse or trim. */
const INVISIBLE = /([\p{Cc}\p{Cf}\p{Zl}\p{Zp}]|^ | $)/u;

/** A bucket name, key or header value, with invisible characters spelt out so that different names look different. */
export function Name({ text }: { readonly text: string }): VNode {
  return (
    <bdi class="name">
      {text
        .split(INVISIBLE)
        .map((part, at) => (at % 2 === 0 ? part : <span class="escape">{escapeOf(part)}</span>))}
    </bdi>
  );
}

function escapeOf(character: string): string {
  return `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}`;
}

export function NotUtf8(): VNode {
  return (
    <Notice tone="bad" title="This link names no key.">
      Its address contains bytes that are not UTF-8, and every bucket name and key is UTF-8.
    </Notice>
  );
}
