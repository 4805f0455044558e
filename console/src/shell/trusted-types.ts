interface PolicyFactory {
  createPolicy(name: 'default', rules: { createScriptURL(url: string): string | null }): unknown;
}

/**
 * Lets the console start its own workers. The content security policy refuses every string as markup or as a
 * script, unless this one policy accepts it.
 */
export function trustOwnScripts(): void {
  const { trustedTypes } = globalThis as { trustedTypes?: PolicyFactory };
  const assets = `${location.origin}/console/assets/`;
  trustedTypes?.createPolicy('default', {
    createScriptURL: (url) => (new URL(url, location.href).href.startsWith(assets) ? url : null),
  });
}
