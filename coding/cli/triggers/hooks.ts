/** What coding tasks add to triggers. */
import { agentsOf } from "../../client/agents.ts";
import { withSession } from "../../../cli/core/connection/session.ts";
import { createOutput } from "../../../cli/core/output/output.ts";
import { actorCredentials } from "../../../cli/identity/actor-secret.ts";
import type { TriggerHooks } from "../../../cli/webhooks/triggers/hooks.ts";
import { reviewSource } from "../review/prepare.ts";
import { withCurrentBuiltIn } from "../task/workflow.ts";
import { CatchUp } from "./catch-up.ts";
import { selectRepositories } from "./task-repositories.ts";

export const TRIGGER_HOOKS: TriggerHooks = {
  currentProgram: ({ isTask, isReview, start }) => {
    if (isReview === true) return reviewSource();
    return isTask ? withCurrentBuiltIn(start.source) : undefined;
  },
  servedRepositories: async (target, trigger) => {
    const credentials = actorCredentials(target, trigger.actor);
    const served = await withSession(
      { target, credentials, out: createOutput(true), isLongRunning: false },
      (session) => agentsOf(session).repositories({ identify: true }),
    );
    return selectRepositories(served).map(({ name, identity, isConfigured }) => ({
      name,
      ...identity,
      ...(isConfigured && { input: { repository: name } }),
    }));
  },
  catchUp: (target, host, dependencies) => new CatchUp(target, host, dependencies),
};
