/** SVG paths for a ring around the origin. A turn is a fraction of the circle, clockwise from the top. */

export function pointAt(turn: number, radius: number): readonly [x: number, y: number] {
  const angle = 2 * Math.PI * turn;
  return [Number((radius * Math.sin(angle)).toFixed(2)), Number((-radius * Math.cos(angle)).toFixed(2))];
}

export function turnAt(x: number, y: number): number {
  return (Math.atan2(x, -y) / (2 * Math.PI) + 1) % 1;
}

const at = (turn: number, radius: number): string => pointAt(turn, radius).join(' ');

/** The part of a band between two turns. */
export function sector(from: number, to: number, inner: number, outer: number): string {
  // SVG draws nothing for an arc that ends where it began.
  const end = Math.min(to, from + 0.9999);
  const large = end - from > 0.5 ? 1 : 0;
  return (
    `M${at(from, outer)}A${outer} ${outer} 0 ${large} 1 ${at(end, outer)}` +
    `L${at(end, inner)}A${inner} ${inner} 0 ${large} 0 ${at(from, inner)}Z`
  );
}
