/** An environment provider creates the isolated machines in which one manager runs one agent (§13.1). */

export type EnvironmentRequest = {
  readonly id: string;
  /** The instance id of its manager. */
  readonly manager: string;
  /** The agent's name. */
  readonly agent: string;
  /** Unix seconds. The environment must stop by itself at this time. */
  readonly expires: number;
  /** Names of the variables to copy from this process. */
  readonly variables: readonly string[];
};

/** `state` is `running`, or the provider's word for why it is not. */
export type EnvironmentInfo = Omit<EnvironmentRequest, "variables"> & { readonly state: string };

/**
 * Files for the environment's manager. A provider must not let the agent read them. `persona` and `bootstrap` are file
 * contents. The bootstrap file holds the space's addresses and the secret with which the manager signs in.
 */
export type GuestFiles = { readonly personaName: string; readonly persona: string; readonly bootstrap: string };

export type EnvironmentProvider = {
  /** Resolves once the environment is running. It has no credential yet. */
  readonly create: (request: EnvironmentRequest) => Promise<void>;
  /** Delivers the files, and then starts `cotal manager guest`. */
  readonly start: (id: string, files: GuestFiles) => Promise<void>;
  readonly list: () => Promise<EnvironmentInfo[]>;
  /** The last lines that the manager printed. */
  readonly output: (id: string) => Promise<string>;
  /** Also succeeds if the environment does not exist. */
  readonly destroy: (id: string) => Promise<void>;
};
