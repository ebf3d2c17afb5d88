/** The manager's settings for coding tasks. */
import { type SettingValues, setting } from "../../shared/daemon/process/config.ts";
import { line, oneOf, wholeNumber } from "../../shared/daemon/process/settings.ts";
import { FORGE_SETTINGS } from "./forge/settings.ts";
import { UNTRUSTED_NETWORKS } from "../../services/manager/untrusted-networks.ts";
import { DEFAULT_MIN_FREE_MIB } from "./waits/disk.ts";

export const CODING_SETTINGS = {
  isolation: setting<"all" | "untrusted" | undefined>({
    env: "COTAL_MANAGER_ISOLATION",
    schema: oneOf(["all", "untrusted"]).optional(),
    doc: "Which tasks get a clone that they cannot leave, if agents have their own users: `all`, which is the default, or only those with `untrusted` code. The others can then write the workspace, and each other's worktrees.",
    example: "untrusted",
  }),
  untrustedNetworks: UNTRUSTED_NETWORKS,
  acceptedGitSettings: setting<string | undefined>({
    env: "COTAL_MANAGER_ACCEPTED_GIT_SETTINGS",
    schema: line.optional(),
    doc: "The digest that `cotal doctor` prints for a workspace's unexpected Git settings and hooks, or several with commas. It stops reporting them until they change.",
    example: "3f1c9a7be02d4c5566a81f90",
  }),
  minFreeMib: setting({
    env: "COTAL_MANAGER_MIN_FREE_MIB",
    schema: wholeNumber(0, 100_000_000),
    default: DEFAULT_MIN_FREE_MIB,
    doc: "While a volume with the manager's data, workspace or worktrees has less free space than this, new tasks [wait](forge.md#waiting-for-a-token-or-disk-space).",
    example: "4096",
  }),
  moveAfterSeconds: setting({
    env: "COTAL_MANAGER_MOVE_AFTER_SECONDS",
    schema: wholeNumber(0, 604_800),
    default: 300,
    doc: "How long another manager may give no answer before this one [moves its tasks](../operate/managers.md#when-a-manager-is-lost). With 0, this manager moves none by itself. Give all managers of a space the same value.",
    example: "60",
  }),
  maxStoredMib: setting({
    env: "COTAL_MANAGER_MAX_STORED_MIB",
    schema: wholeNumber(0, 128),
    default: 8,
    doc: "The largest compressed size of a worktree's new commits that is copied to the store. A task with more continues, but cannot move to another manager.",
    example: "32",
  }),
  ...FORGE_SETTINGS,
};

/** A remote manager has none of them. */
export type CodingSettings = SettingValues<typeof CODING_SETTINGS>;
