/**
 * The structure that the client relies on in a JSON response. A name that ends in `?` may be absent or null. Other fields are
 * ignored, so a newer server can add some.
 */
export type Shape = 'string' | 'number' | 'boolean' | readonly [Shape] | { readonly [name: string]: Shape };

/** Describes the first place where the value does not have the shape. */
export function mismatch(value: unknown, shape: Shape, path = 'body'): string | undefined {
  if (typeof shape === 'string') return typeof value === shape ? undefined : `${path} is not a ${shape}`;
  if (Array.isArray(shape)) {
    if (!Array.isArray(value)) return `${path} is not a list`;
    for (const item of value) {
      const found = mismatch(item, shape[0], `${path}[]`);
      if (found !== undefined) return found;
    }
    return undefined;
  }
  if (!isObject(value)) return `${path} is not an object`;
  for (const [label, inner] of Object.entries<Shape>(shape)) {
    const name = label.endsWith('?') ? label.slice(0, -1) : label;
    if (name !== label && (value[name] ?? null) === null) continue;
    const found = mismatch(value[name], inner, `${path}.${name}`);
    if (found !== undefined) return found;
  }
  return undefined;
}

export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
