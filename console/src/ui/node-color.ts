const FIRST_HUE = 255;
/** Red is left out, because it marks failures. */
const HUE_MIN = 65;
const HUE_SPAN = 275;
/** Steps of the golden section keep any run of neighbours far apart. */
const GOLDEN_STEP = HUE_SPAN * 0.382;

/** Returns a node's CSS colour. It depends only on the name, so it is the same on every page. */
export function nodeColor(name: string): string {
  const [, stem = '', ordinal = ''] = /^(.*?)(\d{0,6})$/s.exec(name) ?? [];
  let index = Number(ordinal);
  // Nodes of different StatefulSets share ordinals, so the rest of the name shifts the hue.
  if (stem !== 'storage-') for (const letter of stem) index += letter.codePointAt(0) ?? 0;
  const hue = HUE_MIN + ((FIRST_HUE - HUE_MIN + index * GOLDEN_STEP) % HUE_SPAN);
  return `oklch(var(--node-lightness) 0.14 ${hue.toFixed(1)})`;
}
