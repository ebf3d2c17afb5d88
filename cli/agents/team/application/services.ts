/** Plans the assignment of a team's service names to its owner. A name cannot be given back, so none is removed. */
import { teamActorName } from "../../../../shared/agents/files/team-application.ts";
import type { Team } from "../../../../shared/agents/files/team-file.ts";
import { endpointCapabilities } from "../../../../shared/endpoints/contract/wire/capabilities.ts";
import { EndpointAssignAnswer } from "../../../../shared/spaces/contract/provisioner-shapes.ts";
import { listActors } from "../../../identity/list-actors.ts";
import type { ApplicationContext } from "./context.ts";
import type { Step } from "./steps.ts";

/** The space does not list names. A restore forgets them, and gives the team's actor another lifecycle UID. */
export function planServices(context: ApplicationContext, services: readonly string[]): Step[] {
  const { client, owner, team, secrets, actors } = context;
  const own = teamActorName(team);
  return services.map((name) => {
    const key = `service ${name}`;
    const uid = actors.get(own)?.lifecycleUid;
    const apply = async (): Promise<void> => {
      await client.ask("endpoint-assign", { endpoint: name, owner }, EndpointAssignAnswer);
      const row = (await listActors(client, owner)).find(({ actor }) => actor === own);
      if (row !== undefined) secrets.recordApplied(key, row.lifecycleUid);
    };
    const isAssigned = uid !== undefined && secrets.appliedDigest(key) === uid;
    return isAssigned ? { type: "service", name, action: "keep" } : { type: "service", name, action: "create", apply };
  });
}

/** An agent gets the commands of a service when it connects, so it must start after the service has registered. */
export async function warnOfMissingServices(
  { client, out }: ApplicationContext,
  { personas, application }: Pick<Team, "personas" | "application">,
): Promise<void> {
  if (application.services.length === 0) return;
  const registered = new Set((await client.endpoints.endpoints()).map(({ endpoint }) => endpoint));
  for (const service of application.services.filter((name) => !registered.has(name))) {
    const users = personas
      .filter(({ capabilities = [] }) =>
        endpointCapabilities(capabilities).some(({ endpoint }) => endpoint === service),
      )
      .map(({ name }) => name);
    const restart = users.length === 0 ? "" : `, and then restart the agents of ${users.join(", ")}`;
    const message = `the service ${service} has not started yet, so calls to it fail; start its program${restart}`;
    out.notice({ kind: "warning", message }, `Warning: ${message}`);
  }
}
