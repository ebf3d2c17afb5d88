/** The shapes of the `manager` commands for a space that serves several repositories, with a manager for each. */
import { z } from "zod";
import { RepositoryName } from "../../shared/agents/contract/repository-name.ts";
import { RepositoryIdentity } from "../../shared/workflows/contract/forge-events.ts";

/** A repository that a manager works on. */
export const ServedRepository = z.object({
  /** `owner/name`, from `url`. */
  name: z.string(),
  url: z.string(),
  /** True for `COTAL_MANAGER_REPOSITORY`, and false for a remote of the manager's own checkout. */
  isConfigured: z.boolean(),
  /** The manager's instance id. */
  manager: z.string(),
  /** Only with `identify`. If the forge could not be asked, `problem` says why. */
  identity: RepositoryIdentity.optional(),
  problem: z.string().optional(),
});
export type ServedRepository = z.infer<typeof ServedRepository>;

/** The argument of `Agents.repositories`. With `identify`, each manager also asks its forge. */
export const RepositoriesArgs = z.strictObject({ identify: z.boolean().optional() });
export type RepositoriesArgs = z.infer<typeof RepositoriesArgs>;

/** The result of `Agents.repositories`. It lacks those of managers that are stopped or `unreachable`. */
export const RepositoriesAnswer = z.object({
  repositories: z.array(ServedRepository),
  unreachable: z.array(z.string()),
});
export type RepositoriesAnswer = z.infer<typeof RepositoriesAnswer>;

/** Limits the later steps and agents of the calling run to the managers of one repository. */
export const UseRepositoryArgs = z.strictObject({ repository: RepositoryName });
export type UseRepositoryArgs = z.infer<typeof UseRepositoryArgs>;
