import type { AdminPort } from '../../service/port.ts';
import { CLIENT_GONE, Refused } from '../../service/problems.ts';
import type { HttpRequest } from '../request.ts';

/** Call just before a change is sent. An operator who has given up on it may have begun another since (rule 62). */
export async function requireClient(port: AdminPort, request: HttpRequest): Promise<void> {
  if (await port.hasGone(request)) throw new Refused(CLIENT_GONE);
}
