import { once } from 'node:events';
import { S3Client } from '@aws-sdk/client-s3';
import { fromHttp } from '@aws-sdk/credential-provider-http';
import { fromTokenFile } from '@aws-sdk/credential-provider-web-identity';
import { codeOf, Failure, isTransient } from './s3-requests.ts';

type Provider = ReturnType<typeof fromHttp>;

/** Configures the SDK from the standard AWS variables. It fails at once if they hold no credentials. */
export function clientOf(env: NodeJS.ProcessEnv, idleMs: number): S3Client {
  // The SDK would warn users of Node 20 about its future releases, although Circlet bundles this one.
  process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] ??= 'true';
  const settings = settingsOf('S3', env, idleMs);
  return new S3Client({
    ...settings,
    credentials: credentialsOf(env, idleMs),
    forcePathStyle: 'endpoint' in settings,
    // Many stores reject the SDK's own checksums. Uploads carry Content-MD5, which all of them check.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    // With `Expect`, the SDK opens a connection for each part, and waits 6 s for proxies that ignore it.
    expectContinueHeader: false,
  });
}

function settingsOf(service: 'S3' | 'STS', env: NodeJS.ProcessEnv, idleMs: number) {
  const region = env['AWS_REGION'] || env['AWS_DEFAULT_REGION'] || 'us-east-1';
  if (!/^[a-z\d]+(-[a-z\d]+)*$/i.test(region))
    throw new Error('AWS_REGION must be the name of a region, such as eu-west-1');
  const variable = [`AWS_ENDPOINT_URL_${service}`, 'AWS_ENDPOINT_URL'].find((name) => env[name]);
  return {
    region,
    ...(variable === undefined ? {} : { endpoint: endpointIn(env, variable) }),
    ignoreConfiguredEndpointUrls: true,
    // The mode `auto`, which a variable or a profile can choose, queries the instance metadata service.
    defaultsMode: 'standard',
    // Requests repeats what fails, including failures that the SDK does not see.
    maxAttempts: 1,
    requestHandler: { connectionTimeout: Math.min(idleMs, 10_000), socketTimeout: idleMs },
  } as const;
}

function endpointIn(env: NodeJS.ProcessEnv, variable: string): string {
  const url = env[variable] ?? '';
  if (!/^https?:\/\/[^@?#]+$/.test(url) || !URL.canParse(url))
    throw new Error(`${variable} must be an http:// or https:// URL without credentials or a query`);
  return url;
}

/** The SDK's default chain ends at the instance metadata service, and would use the role of the machine unasked. */
function credentialsOf(env: NodeJS.ProcessEnv, idleMs: number): Provider {
  const keys = pairIn(env, 'AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY');
  if (keys !== undefined) {
    const [accessKeyId, secretAccessKey] = keys;
    const sessionToken = env['AWS_SESSION_TOKEN']?.trim();
    return async () => ({ accessKeyId, secretAccessKey, ...(sessionToken ? { sessionToken } : {}) });
  }
  const identity = pairIn(env, 'AWS_WEB_IDENTITY_TOKEN_FILE', 'AWS_ROLE_ARN');
  if (identity !== undefined) {
    const provider = fromTokenFile({
      webIdentityTokenFile: identity[0],
      roleArn: identity[1],
      roleSessionName: env['AWS_ROLE_SESSION_NAME'] || 'circlet',
      clientConfig: settingsOf('STS', env, idleMs),
    });
    return guarded('AWS_WEB_IDENTITY_TOKEN_FILE', provider, idleMs);
  }
  const agent = 'AWS_CONTAINER_CREDENTIALS_FULL_URI';
  if (env[agent]) {
    // For an option that is undefined, the provider reads process.env.
    const provider = fromHttp({
      awsContainerCredentialsFullUri: endpointIn(env, agent),
      awsContainerCredentialsRelativeUri: '',
      awsContainerAuthorizationTokenFile: env['AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE'] ?? '',
      awsContainerAuthorizationToken: env['AWS_CONTAINER_AUTHORIZATION_TOKEN'] ?? '',
      maxRetries: 0,
      timeout: idleMs,
    });
    return guarded(agent, provider, idleMs);
  }
  throw new Error(
    'S3 needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give the pod a web identity or an EKS Pod Identity',
  );
}

/** Trims the values, because a Secret made from a file often ends with a newline. */
function pairIn(env: NodeJS.ProcessEnv, first: string, second: string): [string, string] | undefined {
  const [a, b] = [env[first]?.trim(), env[second]?.trim()];
  if (a && b) return [a, b];
  if (a || b) throw new Error(`${a ? first : second} is set, but ${a ? second : first} is not`);
  return undefined;
}

/** Bounds the time that a provider takes, and keeps its failures from being blamed on the store. */
function guarded(variable: string, provider: Provider, limitMs: number): Provider {
  return async () => {
    const limit = AbortSignal.timeout(limitMs);
    try {
      const credentials = await Promise.race([provider(), once(limit, 'abort').then(() => undefined)]);
      if (credentials === undefined) throw limit.reason;
      return credentials;
    } catch (error) {
      const code = codeOf(error);
      if (code === 'ENOENT' || code === 'EACCES')
        throw new Failure(`the token file of the pod's identity is unreadable (${code})`);
      throw new Failure(`${variable} gave no credentials (${code})`, isTransient(error));
    }
  };
}
