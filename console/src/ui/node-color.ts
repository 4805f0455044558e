const FIRST_HUE = 255;
/** Steps of this angle keep any run of neighbours far apart on the colour wheel. */
const GOLDEN_ANGLE = 137.508;

/** Returns a node's CSS colour. It depends only on the name, so it is the same on every page. */
export function nodeColor(name: string): string {
  const [, stem = '', ordinal = ''] = /^(.*?)(\d{0,6})$/s.exec(name) ?? [];
  let index = Number(ordinal);
  // Nodes of different StatefulSets share ordinals, so the rest of the name shifts the hue.
  if (stem !== 'storage-') for (const letter of stem) index += letter.codePointAt(0) ?? 0;
  const hue = (FIRST_HUE + index * GOLDEN_ANGLE) % 360;
  return `oklch(var(--node-lightness) 0.14 ${hue.toFixed(1)})`;
}
