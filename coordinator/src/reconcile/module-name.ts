const MODULE = /^([A-Za-z0-9][\w-]{0,63})\.(ts|mts|js|mjs)$/;

/**
 * Returns the name by which buckets refer to the module in this file, or undefined if the file is not a
 * module.
 */
export function moduleName(file: string): string | undefined {
  return MODULE.exec(file)?.[1];
}
