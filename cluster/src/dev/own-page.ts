import { DEV_HEADER } from '@circlet/shared/api/dev.ts';

/**
 * Returns why a request may come from another page than the console, or undefined if it cannot. The routes
 * under `/dev` have no credentials, so every page that the developer has open could otherwise call them. The
 * listener has already refused a foreign Host.
 */
export function whyForeign(header: (name: string) => string | undefined): string | undefined {
  const host = header('host') ?? '';
  const origin = header('origin');
  if (origin !== undefined && origin !== `http://${host}`)
    return 'Pages of other origins may not call this route, even those in --cors-origins.';
  // Forms, images and links send no Origin with a GET. Only a script can add a header, and across origins
  // only after a preflight, which the check above refuses.
  if (header(DEV_HEADER) === undefined) return `This route needs the header ${DEV_HEADER}.`;
  return undefined;
}
