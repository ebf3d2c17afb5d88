/** The notes of `cotal doctor` on user-owned services. A note does not change its exit code. */
import { servicesOf } from "../../shared/user-services/client.ts";
import { type ServiceCaller, isApproved } from "../../shared/user-services/contract/commands.ts";
import { SERVICE_ENDPOINTS_VARIABLE } from "../../shared/user-services/contract/http.ts";
import { probeService } from "./commands/service.ts";
import { operatorCredentials, withClient } from "../core/connection/operator.ts";
import type { Target } from "../core/connection/target.ts";
import type { Note } from "../spaces/doctor/server-findings.ts";

const describe = ({ id, passOn }: ServiceCaller): string =>
  `${id} (${passOn === true ? "still" : "no longer"} passes it on)`;

/** Lists the callers from earlier releases for which a service's owner has not chosen whether they pass access on. */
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

/** Lists the unattended services that have not reported a stop, but whose endpoint does not answer. Nobody may be watching them. */
export function unattendedNotes(target: Target): Promise<Note[]> {
  return withClient(target, operatorCredentials(target), async (client) => {
    const ready = (await servicesOf(client).list()).filter(({ unattended, state }) => unattended && state === "ready");
    const notes: Note[] = [];
    for (const endpoint of new Set(ready.map((service) => service.endpoint))) {
      if ((await probeService(client.call, endpoint)).down !== true) continue;
      notes.push({
        check: "unattended services",
        level: "note",
        message: `the unattended service ${endpoint} does not answer`,
        next: `check that the auth service has ${SERVICE_ENDPOINTS_VARIABLE}=true, and have its owner sign in and read its program's output`,
      });
    }
    return notes;
  });
}
