/** The `Circlet-*` headers that a request may have, besides `Circlet-Meta-*`. Any other is a 400 on a write. */
export const REQUEST_HEADERS = [
  'Circlet-Context',
  'Circlet-Idempotency-TTL',
  'Circlet-Lock-Sequence',
  'Circlet-Lock-Value',
  'Circlet-Reserve',
  'Circlet-Retry',
  'Circlet-Short-Lease',
  'Circlet-Sequence',
  'Circlet-TTL',
] as const;
