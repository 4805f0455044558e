/** The name of the SQLite file in a node's data directory. */
export const STORE_FILE = 'store.sqlite';
