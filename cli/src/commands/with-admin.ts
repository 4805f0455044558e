import { AdminClient } from '../client/admin.ts';
import { type GlobalOptions, transportFrom } from '../settings.ts';

/** Of commands that ask the admin listener. */
export interface AdminOptions extends GlobalOptions {
  readonly admin: string;
}

export async function withAdmin(
  options: AdminOptions,
  work: (client: AdminClient) => Promise<void>,
): Promise<void> {
  const client = new AdminClient({ url: options.admin, transport: transportFrom(options) });
  try {
    await work(client);
  } finally {
    client.close();
  }
}
