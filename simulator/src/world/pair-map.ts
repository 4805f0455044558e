/** A map with two keys. A concatenated string key would have to be built and hashed for every frame. */
export class PairMap<A, B, V> {
  private readonly rows = new Map<A, Map<B, V>>();

  get(a: A, b: B): V | undefined {
    return this.rows.get(a)?.get(b);
  }

  set(a: A, b: B, value: V): void {
    const row = this.rows.get(a);
    if (row === undefined) this.rows.set(a, new Map([[b, value]]));
    else row.set(b, value);
  }

  delete(a: A, b: B): void {
    this.rows.get(a)?.delete(b);
  }
}
