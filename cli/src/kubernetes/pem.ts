const KINDS = ['certificate', 'private key', 'certificate request', 'public key'] as const;

/** Says why OpenSSL has refused a file's text. Its own errors name only the routine that failed. */
export function whyNoPem(wanted: 'certificate' | 'private key', text: string): string {
  const held = KINDS.filter((kind) => text.includes(` ${kind.toUpperCase()}-----`));
  if (held.length === 0) return `it holds no ${wanted} in PEM format`;
  if (!held.includes(wanted)) return `it holds a ${held[0]}, not a ${wanted}`;
  return wanted === 'private key' && text.includes('ENCRYPTED')
    ? 'it needs a passphrase, so decrypt it with "openssl pkey"'
    : `its ${wanted} is damaged`;
}
