/** Finds the repository and the issue that an approval or a run is about. */
import { LRUCache } from "lru-cache";
import { z } from "zod";
import { MANAGER_CLUSTER } from "../../shared/agents/contract/manager.ts";
import { Subject } from "../../shared/workflows/contract/subject.ts";
import type { Approval } from "../../shared/checkpoints/client/approvals.ts";
import { type Call, callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import { runsOf } from "../../shared/workflows/client/runs.ts";

type Client = { readonly call: Call };

/** The functions return `undefined` if the caller may not read the agent or its run, or a daemon is down. */
export type SubjectFinder = {
  readonly ofRun: (client: Client, runId: string | undefined) => Promise<Subject | undefined>;
  readonly ofApproval: (client: Client, approval: Approval) => Promise<Subject | undefined>;
};

/** The source of an agent's request, such as `agent coder_2`. */
const AGENT_SOURCE = /^agent (\w+)$/;
const Details = z.object({ subject: Subject });

/** It asks once for each run and approval, so that a notifier's checks stay cheap. */
export function createSubjectFinder(): SubjectFinder {
  const known = new LRUCache<string, Promise<Subject | undefined>>({ max: 10_000 });
  const once = (key: string, find: () => Promise<Subject | undefined>): Promise<Subject | undefined> => {
    // A question must be reported even if its subject cannot be read.
    const found = known.get(key) ?? find().catch(() => undefined);
    known.set(key, found);
    return found;
  };
  const ofRun: SubjectFinder["ofRun"] = async (client, runId) =>
    runId === undefined ? undefined : once(`run ${runId}`, async () => (await runsOf(client).get(runId)).subject);
  return {
    ofRun,
    ofApproval: async (client, { id, endpoint, approval: { details, source = "", owner } }) => {
      // Any endpoint can write these fields, so only those of the built-in ones count.
      if (endpoint === EndpointName.Workflow) return Details.safeParse(details).data?.subject;
      const name = endpoint === EndpointName.Manager ? AGENT_SOURCE.exec(source)?.[1] : undefined;
      if (name === undefined) return undefined;
      return once(`approval ${id}`, async () => {
        const { run } = await callBuiltin(client.call, MANAGER_CLUSTER, "inspect", { agent: { name, owner } });
        return ofRun(client, run);
      });
    },
  };
}
