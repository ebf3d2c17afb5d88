/** Settings of the manager. */
import { type SettingValues, setting } from "../../shared/daemon/process/config.ts";
import { line, onOff, oneOf, wholeNumber } from "../../shared/daemon/process/settings.ts";
import { defineDaemonConfig } from "../../shared/daemon/config.ts";
import { ORIGINS_VARIABLE, parseOrigins } from "../../shared/agents/programs/a2a-server.ts";
import { DEFAULT_KEEP_FAILED_SECONDS, DEFAULT_STANDBY_SECONDS } from "./host/run-agents/limits.ts";
import { ADDED_SETTINGS } from "./application.ts";

/** High, because requests from other managers wait for turns to end and count as one caller. */
const DEFAULT_LIMITS = { concurrency: 1024, perCaller: 256 };

const SETTINGS = {
  data: setting({
    env: "COTAL_MANAGER_DATA",
    schema: line,
    default: "/var/lib/cotal/managed/{space}",
    doc: "Where this manager stores its instance id and its agents' secrets and logs. Each manager needs its own.",
    example: "/data/{space}",
  }),
  workspace: setting({
    env: "COTAL_MANAGER_WORKSPACE",
    schema: line,
    default: "/workspace",
    doc: "The agents' working directory. `{space}` is replaced by the space's name, as in the manager's other paths.",
    example: "/srv/{space}",
  }),
  worktreeRoot: setting<string | undefined>({
    env: "COTAL_MANAGER_WORKTREES",
    schema: line.optional(),
    doc: "Where Git worktrees are created. It must be outside the repository and the state directory. The default is `cotal/worktrees` in `XDG_DATA_HOME` (`~/.local/share`), or with `COTAL_MANAGER_HOMES` the directory `.worktrees` beside that one. If neither of those is set, a project that uses Express gets `~/cotal-worktrees`.",
    example: "/srv/worktrees",
  }),
  project: setting<string | undefined>({
    env: "COTAL_MANAGER_PROJECT",
    schema: line.optional(),
    doc: "The file in which `cotal up` records a space's project. If it exists, that project is the space's workspace.",
    example: "/state/spaces/{space}/project.json",
  }),
  variablesFile: setting<string | undefined>({
    env: "COTAL_MANAGER_VARIABLES",
    schema: line.optional(),
    doc: "The file in which `cotal up` stores a space's environment variables. Without it, every space has the manager's own.",
    example: "/state/run/variables-{space}.json",
  }),
  variablesKey: setting<string | undefined>({
    env: "COTAL_MANAGER_VARIABLES_KEY",
    schema: line.optional(),
    doc: "The key that decrypts that file. `cotal up` generates it at each start, and keeps it off the disk.",
    example: "SXA…",
  }),
  personas: setting({
    env: "COTAL_MANAGER_PERSONAS",
    schema: line,
    default: ".cotal/agents",
    doc: "The directory of persona files. A relative path starts at the workspace.",
    example: "/etc/cotal/personas",
  }),
  teamPersonas: setting<string | undefined>({
    env: "COTAL_MANAGER_TEAM_PERSONAS",
    schema: line.optional(),
    doc: "A further directory of persona files, which `cotal team up` fills from another container. Its files come before those of `COTAL_MANAGER_PERSONAS`.",
    example: "/managed/.teams/{space}/personas",
  }),
  exchange: setting({
    env: "COTAL_MANAGER_EXCHANGE",
    schema: line,
    default: "http://auth-edge:{port}",
    doc: "Where agents sign in: the token exchange's URL, or the file in which the auth service records it. `{port}` is 7480 for the first of `COTAL_SPACES`, 7481 for the second, and so on.",
    example: "https://auth.example.com",
  }),
  homes: setting<string | undefined>({
    env: "COTAL_MANAGER_HOMES",
    schema: line.optional(),
    doc: "For a container that runs as root: gives each agent its own user id, from 20000 to 27999, and a home directory here. Nothing else may use these ids. If unset, agents run as the manager's user.",
    example: "/data/.homes",
  }),
  execution: setting<"local" | "forward" | "none" | undefined>({
    env: "COTAL_MANAGER_EXECUTION",
    schema: oneOf(["local", "forward", "none"]).optional(),
    doc: "With `local`, this manager runs agents. With `forward`, it runs none and passes requests to other managers. With `none`, it refuses them. The first start saves whether it runs agents (by default it does), which cannot change afterwards.",
    example: "forward",
  }),
  retire: setting({
    env: "COTAL_MANAGER_RETIRE",
    schema: onOff,
    default: false,
    doc: "If true, the process permanently retires this manager's agents and exits, without serving requests. Stop the running manager first.",
    example: "true",
  }),
  capacity: setting({
    env: "COTAL_MANAGER_CAPACITY",
    schema: wholeNumber(0, 500),
    default: 64,
    doc: "Maximum number of agents per space on this manager. Model agents that start no program have their own maximum: 16 times this, and at most 1,000. Lowering it stops no agent.",
    example: "8",
  }),
  standbySeconds: setting({
    env: "COTAL_MANAGER_STANDBY_SECONDS",
    schema: wholeNumber(0, 31_536_000),
    default: DEFAULT_STANDBY_SECONDS,
    doc: "Seconds for which the agents of a waiting run may be idle before they go on standby. They go earlier if another run needs their slots. With 0, they never do.",
    example: "600",
  }),
  keepFailedSeconds: setting({
    env: "COTAL_MANAGER_KEEP_FAILED_SECONDS",
    schema: wholeNumber(1, 315_360_000),
    default: DEFAULT_KEEP_FAILED_SECONDS,
    doc: "Seconds for which the agents of a failed run are kept, so that you can inspect them or fork the run.",
    example: "3600",
  }),
  a2aOrigins: setting<string | undefined>({
    env: ORIGINS_VARIABLE,
    schema: line
      .refine((list) => !parseOrigins(list).includes(undefined), "expected origins, separated by commas")
      .optional(),
    doc: "The origins that [A2A agents](a2a-members.md#addresses-and-credentials) may call, besides the `url` in a persona file on this host.",
    example: "http://triage:9000,https://files.example.com",
  }),
  keepAwake: setting({
    env: "COTAL_MANAGER_KEEP_AWAKE",
    schema: onOff,
    default: true,
    doc: "Whether to keep the machine from sleeping while agents work or tests run, with `caffeinate` or `systemd-inhibit`.",
    example: "false",
  }),
  ...ADDED_SETTINGS,
};

export type ManagerSettings = SettingValues<typeof SETTINGS> & {
  readonly spaces: readonly string[];
  readonly keys: string;
};

export const managerConfig = defineDaemonConfig("manager", DEFAULT_LIMITS, SETTINGS);
