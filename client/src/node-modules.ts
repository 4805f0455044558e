/**
 * Returns the function that loads Node's own modules without an import that a bundler would see, or undefined in a runtime
 * that has none. That of Next.js's edge runtime exists, but throws.
 */
export function moduleLoader(): NodeJS.Process['getBuiltinModule'] | undefined {
  const host: { process?: Partial<NodeJS.Process> } = globalThis;
  try {
    const load = host.process?.getBuiltinModule;
    return load?.('node:fs') === undefined ? undefined : load;
  } catch {
    return undefined;
  }
}
