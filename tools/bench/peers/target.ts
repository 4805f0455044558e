/** A running key-value store under test, with its client. Keys are numbers; `client` picks a connection. */
export interface Target {
  readonly name: string;
  /** The server processes whose CPU counts, by role. */
  readonly servers: Readonly<Record<string, readonly number[]>>;
  put(client: number, key: number, value: Buffer): Promise<void>;
  get(client: number, key: number): Promise<void>;
  /** Undefined if the store is measured with single operations only. */
  readonly batch?: {
    put(client: number, keys: readonly number[], value: Buffer): Promise<void>;
    get(client: number, keys: readonly number[]): Promise<void>;
  };
  stop(): Promise<void>;
}

export function keyName(key: number): string {
  return `k${String(key).padStart(8, '0')}`;
}
