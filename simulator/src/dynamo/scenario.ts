type Settings = Record<string, number | boolean>;

/** Where a scenario prints its story, and the seed of its cluster. No story should depend on that seed. */
export interface Stage {
  readonly seed: number;
  print(line: string): void;
}

/** Shows one technique of the Dynamo paper (DeCandia et al., SOSP 2007) on a simulated cluster. */
export interface Scenario<S extends Settings = Settings> {
  /** The technique, and the paper's section on it. */
  readonly title: string;
  /** What a reader can change, in the file or on the command line. */
  readonly settings: S;
  readonly choices: { readonly [Name in keyof S]: readonly S[Name][] };
  /** Tells the story, and asserts the ending that these settings must have. */
  play(stage: Stage, settings: S): void;
}
