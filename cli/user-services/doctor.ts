/** Lists the callers from earlier releases for which a service's owner has not chosen whether they pass access on. */
import { servicesOf } from "../../shared/user-services/client.ts";
import { type ServiceCaller, isApproved } from "../../shared/user-services/contract.ts";
import { operatorCredentials, withClient } from "../core/connection/operator.ts";
import type { Target } from "../core/connection/target.ts";
import type { Note } from "../spaces/doctor/server-findings.ts";

const describe = ({ id, passOn }: ServiceCaller): string =>
  `${id} (${passOn === true ? "still" : "no longer"} passes it on)`;

/** These are notes, so that an upgrade does not change the exit code of `cotal doctor`. */
export function passOnNotes(target: Target): Promise<Note[]> {
  return withClient(target, operatorCredentials(target), async (client) => {
    const services = servicesOf(client);
    const approved = (await services.list()).filter(isApproved);
    const notes: Note[] = [];
    for (const endpoint of new Set(approved.map((service) => service.endpoint))) {
      const callers = (await services.callers(endpoint)).filter(({ needsChoice }) => needsChoice === true);
      if (callers.length === 0) continue;
      notes.push({
        check: "service callers",
        level: "note",
        message: `the owner of ${endpoint} has not chosen whether these callers pass their access on to runs and agents: ${callers.map(describe).join(", ")}`,
        next: `as its owner or with --operator, run cotal service pass-on ${endpoint} off, or the same with on`,
      });
    }
    return notes;
  });
}
