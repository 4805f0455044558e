/** The token lives in session storage, which lasts as long as the tab and which no other tab can read. */
const KEY = 'circlet-token';

export function storedToken(): string | undefined {
  return storage()?.getItem(KEY) ?? undefined;
}

export function storeToken(token: string | undefined): void {
  if (token === undefined) storage()?.removeItem(KEY);
  else storage()?.setItem(KEY, token);
}

/** A browser that blocks site data has no storage. The token then lasts until the page reloads. */
export function storage(): Storage | undefined {
  try {
    return sessionStorage;
  } catch (error) {
    if (error instanceof DOMException && error.name === 'SecurityError') return undefined;
    throw error;
  }
}
