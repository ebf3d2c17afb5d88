/**
 * Gives a loaded run access to its journal, and to the space as the run's own identity.
 *
 * Invariants
 * 1. All runs append on one connection of the host. A run may use it only after a login of its own, and only until it
 *    is unloaded or a renewal of that login is denied.
 * 2. Calls and posts use a connection with the run's own credential.
 */
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { markDelegated } from "../../../shared/core/broker/permission-violations.ts";
import { type CotalError, ErrorCode, isUnreachable, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { RunLogin } from "../../../shared/daemon/managed-identities.ts";
import type { HostContext } from "../context.ts";
import type { JournalAppender } from "../store/journal-appender.ts";
import { RunRevoked, logInAsRun } from "./admission.ts";

export type RunAccess = {
  readonly openJournal: () => Promise<JournalAppender>;
  /** With `mayReuseLogin`, the first connection uses the login of `openJournal`, and so has the permissions of that time. */
  readonly connect: (mayReuseLogin: boolean) => Promise<Connection>;
  /** Also covers connections that are still opening. */
  readonly close: () => Promise<void>;
};

export function createRunAccess(host: HostContext, runId: string): RunAccess {
  const connections: Promise<Connection>[] = [];
  const closed = Promise.withResolvers<void>();
  let refusal: (() => CotalError) | undefined;
  let unusedLogin: RunLogin | undefined;

  const assertAllowed = (): void => {
    if (refusal !== undefined) throw refusal();
  };
  const logInForJournal = async (): Promise<RunLogin> => {
    try {
      return (unusedLogin = await logInAsRun(host, runId));
    } catch (error) {
      if (error instanceof RunRevoked || isUnreachable(error)) throw error;
      // A run whose permissions do not fit in a credential must still be able to record its steps and end.
      return logInAsRun(host, runId, host.incarnation.instanceId);
    }
  };
  const open = async (reused: RunLogin | undefined): Promise<Connection> => {
    assertAllowed();
    const login = reused ?? (await logInAsRun(host, runId));
    const connection = await host
      .connect(`run ${runId} client`, login, { kind: "bounded", attempts: 3 })
      .catch(retryable);
    markDelegated(connection.nc);
    login.renewWhileOpen(connection);
    return connection;
  };
  return {
    openJournal: async () => {
      assertAllowed();
      const revoke = async (): Promise<void> => void (refusal ??= () => new RunRevoked());
      (await logInForJournal()).renewWhileOpen({ closed: closed.promise, close: revoke });
      return (append) => (refusal ? Promise.reject(refusal()) : host.journals(append));
    },
    connect: (mayReuseLogin) => {
      const opening = open(mayReuseLogin ? unusedLogin : undefined);
      unusedLogin = undefined;
      connections.push(opening);
      return opening;
    },
    close: async () => {
      refusal = () => notExecuted(ErrorCode.Unavailable, "the run has been unloaded");
      closed.resolve();
      await Promise.allSettled(connections.splice(0).map(async (opening) => (await opening).close()));
    },
  };
}

/** An overloaded broker rejects logins that take too long. A revoked run is denied earlier, by the auth service. */
function retryable(error: unknown): never {
  if (!isCode(error, ErrorCode.Unauthenticated)) throw error;
  throw notExecuted(ErrorCode.Unavailable, "the broker did not accept the run's login", "run cotal doctor");
}
