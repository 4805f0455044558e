/** The name of the SQLite file in the data directory of a pod. */
export const STORE_FILE = 'store.sqlite';
