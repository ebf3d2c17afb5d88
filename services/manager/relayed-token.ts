/** Names the approvals that the space's manager stores for remote managers. */
import { checkpointToken } from "../../shared/checkpoints/client/checkpoints.ts";

/** The token depends on the manager, so that none can reach another's approvals. */
export const relayedToken = (manager: string, token: string): string => checkpointToken(manager, token);
