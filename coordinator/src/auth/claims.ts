/**
 * Returns the roles that a JWT's claim lists, or undefined if it has no such claim. `name` is a top-level
 * claim or, failing that, a dotted path such as Keycloak's `realm_access.roles`.
 */
export function rolesIn(payload: object, name: string): readonly string[] | undefined {
  const claim = claimAt(payload, name);
  if (typeof claim === 'string') return SPACE_SEPARATED.has(name) ? claim.split(' ') : [claim];
  return Array.isArray(claim) ? claim.filter((role): role is string => typeof role === 'string') : undefined;
}

/** Whether the provider left the claim out and refers to an API instead, as Entra does beyond 200 groups. */
export function isDistributed(payload: object, name: string): boolean {
  return claimAt(payload, `_claim_names.${name}`) !== undefined;
}

/** OAuth's `scope`, and Entra's name for it. Other claims are not split: a group's name may contain spaces. */
const SPACE_SEPARATED = new Set(['scope', 'scp']);

/** Any dot may be part of a name, as in `kubernetes.io.namespace`. */
function claimAt(value: unknown, path: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  const fields = new Map<string, unknown>(Object.entries(value));
  if (fields.has(path)) return fields.get(path);
  return [...fields]
    .filter(([name]) => path.startsWith(`${name}.`))
    .map(([name, inner]) => claimAt(inner, path.slice(name.length + 1)))
    .find((found) => found !== undefined);
}
