/** Returns the half-open range of prefixes that belong to a vnode. */
export function prefixRange(vnode: number, vnodes: number): readonly [number, number] {
  const width = 2 ** 52 / vnodes;
  return [vnode * width, (vnode + 1) * width];
}
