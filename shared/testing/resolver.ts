import dns from 'node:dns';
import { isIP } from 'node:net';
import { onTestFinished, vi } from 'vitest';

export interface Resolver {
  /** While it is `answering`, every name leads to 127.0.0.1. */
  state: 'answering' | 'denying' | 'silent';
}

type Done = (error: Error | null, address?: string | dns.LookupAddress[], family?: number) => void;

/** Answers the lookups of this process's sockets until the test ends. */
export function ownResolver(): Resolver {
  const resolver: Resolver = { state: 'answering' };
  const real = dns.lookup;
  const lookup = (name: string, options: dns.LookupOptions, done: Done): void => {
    if (isIP(name) !== 0) real(name, options, done);
    else if (resolver.state === 'denying')
      setImmediate(() => done(new Error(`getaddrinfo ENOTFOUND ${name}`)));
    else if (resolver.state === 'answering')
      setImmediate(() => done(null, options.all ? [{ address: '127.0.0.1', family: 4 }] : '127.0.0.1', 4));
  };
  const spy = vi.spyOn(dns, 'lookup').mockImplementation(lookup as typeof dns.lookup);
  onTestFinished(() => spy.mockRestore());
  return resolver;
}
