/** Deletes the data that a manager in a container has for a removed space. */
import { join } from "node:path";
import { agentUsers } from "../../services/manager/host/users.ts";
import { listIfThere } from "../../shared/core/files.ts";
import { removeManagerData } from "../state/manager-data.ts";

/** Also frees the user ids and home directories of the space's agents. Returns the manager's clone, if it kept one. */
export function removeContainerManagerData(data: string): Promise<string[]> {
  const homes = process.env["COTAL_MANAGER_HOMES"];
  return removeManagerData(data, async () => {
    if (!homes) return;
    const users = agentUsers(homes);
    for (const id of listIfThere(join(data, "agents"))) await users.release(join(data, "agents", id));
  });
}
