/** Assembles the ledger operations used for sign-in and actor administration. */
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { readActor } from "./actor-reads.ts";
import { createAdministration } from "./actors.ts";
import type { ActorAdministration, Authority } from "./authority-type.ts";
import { createCheck } from "./check.ts";
import { assertNotTakenOver, requireGrantedActor, enrol, verifyAgentSecret } from "./enrol.ts";
import { ownManagers } from "./managers.ts";
import type { AuthorityDeps } from "./dependencies.ts";
import { createRecordConnect } from "./record-connect.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { chooseView } from "./views.ts";
import { fenced } from "./fence.ts";

/**
 * If `read` is given, checks of bearer tokens use it instead of `deps.ledger.read`. That lets them read on a connection
 * with a small JWT, which costs the broker less.
 */
export function createAuthority(
  deps: AuthorityDeps,
  read?: AuthorityDeps["ledger"]["read"],
): Authority & ActorAdministration {
  const enqueue = createKeyedQueue();
  return {
    readActor: (who) => readActor(deps.ledger, who),
    // Concurrent enrolments of one actor would only conflict, so queue them.
    enrol: (who, signIn, options) => enqueue(dotForm(who), () => enrol(deps, enqueue, who, signIn, options)),
    assertNotTakenOver: (who, enrolled) => assertNotTakenOver(deps, who, enrolled),
    verifyAgentSecret: (who, secret) => verifyAgentSecret(deps, who, secret),
    chooseView: async (who, by, request) => {
      const row = await requireGrantedActor(deps, who, by);
      return chooseView(deps, row, request);
    },
    managersOf: (owner) => ownManagers(deps, owner),
    ...createCheck(read === undefined ? deps : { ...deps, ledger: { ...deps.ledger, read } }),
    recordConnect: createRecordConnect(deps),
    ...createAdministration(fenced(deps)),
  };
}
