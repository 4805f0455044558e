import { foundingOptions, ignoredNatsOptions } from '@circlet/shared/config/cluster-options.ts';
import { type Ignored, ignoredOf, unknownVariables } from '@circlet/shared/config/ignored-settings.ts';
import type { Environment, Given, OptionValues } from '@circlet/shared/config/options.ts';
import { URL_START } from './auth/url-start.ts';
import { existsSync } from './node/builtins.ts';
import { coordinatorOptions } from './options.ts';

/**
 * Returns the settings that were given but have no effect, so that the process can warn about them at
 * startup.
 */
export function ignoredAtStart(
  options: OptionValues<typeof coordinatorOptions>,
  given: Given<typeof coordinatorOptions>,
  env: Environment,
): readonly Ignored[] {
  // The manifests give the engine and the options of a founding and a restore to both roles, in one ConfigMap.
  const known = [
    ...Object.keys({ ...coordinatorOptions, ...foundingOptions }),
    'engine',
    'newSecrets',
    'despiteBackup',
  ];
  const ignored = [
    ...unknownVariables(env, known, 'a coordinator has no such setting: see --help'),
    ...ignoredNatsOptions(options, given),
  ];
  if (options.noConsole) ignored.push(...ignoredOf(given, ['jaegerUrl'], 'only the console links to Jaeger'));
  if (options.accessFile === '') {
    const why = 'without --access-file no token is checked, and every client may do everything';
    ignored.push(...ignoredOf(given, ['oidcIssuer', 'oidcAudience', 'oidcRolesClaim', 'oidcJwks'], why));
  } else if (options.oidcIssuer === '') {
    ignored.push(
      ...ignoredOf(given, ['oidcAudience', 'oidcRolesClaim'], 'without --oidc-issuer no JWT is accepted'),
    );
  } else if (!URL_START.test(options.oidcJwks) && !existsSync(options.oidcJwks)) {
    ignored.push(...ignoredOf(given, ['oidcJwks'], 'the file does not exist: JWTs get 503 until it does'));
  }
  return ignored;
}
