import type { VNode } from 'preact';

/** A span for each token of a longer text would stall the page. */
export const COLOURED_MAX = 20_000;

/** A string, with the colon that makes it a name, or a number or a literal. It also fits JSON that is being typed. */
const TOKEN = /("[^"\\\n]*(?:\\.[^"\\\n]*)*"?(?:\s*:)?|-?\d[\d.eE+-]*|\b(?:true|false|null)\b)/;

/** The same characters as `text`, with JSON's tokens in colour. */
export function ColouredJson({ text }: { readonly text: string }): VNode {
  const parts = text.slice(0, COLOURED_MAX).split(TOKEN);
  return (
    <>
      {parts.map((part, at) => (at % 2 === 0 ? part : <span class={classOf(part)}>{part}</span>))}
      {text.slice(COLOURED_MAX)}
    </>
  );
}

function classOf(token: string): string {
  if (!token.startsWith('"')) return 'json-literal';
  return /"\s*:$/.test(token) ? 'json-name' : 'json-string';
}
