/** The JSON of `/console/settings.json`, which tells the console what this coordinator offers. */
export interface ConsoleSettings {
  readonly needsToken: boolean;
  /** `circlet dev` serves the routes that stop and cut off replicas. */
  readonly devControls: boolean;
  /** `circlet dev` keeps recent traces in memory and serves them. */
  readonly localTraces: boolean;
  /** The address of Jaeger's UI, without a trailing slash. */
  readonly jaegerUrl: string | null;
}
