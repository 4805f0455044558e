/**
 * Distinguishes a URL from a file in `--oidc-jwks`. It has its own file so that checking the options does not
 * load jose.
 */
export const URL_START = /^https?:\/\//;
