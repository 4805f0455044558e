/** Keys in one transaction, or in one read of several keys. */
export const TRANSACTION_KEYS_MAX = 64;
/** All keys, values and patches of one transaction. */
export const TRANSACTION_BYTES_MAX = 1024 * 1024;
/** A value that a transaction writes. It shares one sibling with the old value, the receipts and the list of keys. */
export const TRANSACTION_VALUE_BYTES_MAX = 128 * 1024;
/** All values that a read of several keys returns. */
export const SNAPSHOT_BYTES_MAX = 8 * 1024 * 1024;
