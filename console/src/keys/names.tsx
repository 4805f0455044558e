import type { VNode } from 'preact';
import { Notice } from '../ui/parts.tsx';

/** Has a glyph, and does not reorder its neighbours. HTML would trim a space at either end. */
const VISIBLE = String.raw`[^\p{Cc}\p{Cf}\p{Zl}\p{Zp} ]|(?<!^) (?!$)`;
/** In Persian and in the scripts of India, a joiner or non-joiner within a word is a part of its spelling. */
const JOINER = String.raw`(?<=\p{sc=Arabic}|[\u0900-\u0DFF])[\u200C\u200D](?=\p{L})`;
/** A run of text that shows as it is, or else one invisible character. */
const PART = new RegExp(String.raw`(?<shown>(?:\p{RGI_Emoji}|${JOINER}|${VISIBLE})+)|.`, 'gsv');

/** A bucket name, key or header value, with invisible characters spelt out so that different names look different. */
export function Name({ text }: { readonly text: string }): VNode {
  return (
    <bdi class="name">
      {Array.from(
        text.matchAll(PART),
        ({ 0: part, groups }) => groups?.['shown'] ?? <span class="escape">{escapeOf(part)}</span>,
      )}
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
