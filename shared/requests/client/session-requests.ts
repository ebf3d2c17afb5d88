/** Assembles the parts of a session that send and answer requests. */
import { type FirstBegins, createFirstBegins } from "./first-begins.ts";
import { setMaxListeners } from "node:events";
import type { NatsConnection } from "@nats-io/transport-node";
import type { Principal, RandomBytes } from "../../core/contract/principals.ts";
import { emitWarning } from "../../core/process-warning.ts";
import type { Call } from "../../endpoints/client/caller.ts";
import type { Session } from "../../sdk/session/types.ts";
import { createFollower } from "./follow.ts";
import { createRequestLink } from "./link.ts";
import { createRequestSender } from "./sent.ts";
import { serveRequests } from "./serve.ts";
import { type OwnWork, type ReceivedMessage, beginWork } from "./work.ts";

type Dependencies = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly me: Principal;
  readonly call: Call;
  readonly isUp: () => boolean;
  readonly isPresent: () => boolean;
  readonly random: RandomBytes;
  readonly acceptFrom: readonly string[];
  readonly session: () => Session;
  readonly onItem: Session["onItem"];
  readonly leavingRole: () => Promise<void> | undefined;
  /** The actor's role, if the session has connected without it. */
  readonly unsetRole: string | undefined;
};

export type SessionRequests = {
  readonly api: Pick<Session, "request" | "requests" | "onRequest">;
  readonly firstBegins: FirstBegins;
  readonly reconnected: () => void;
  readonly close: () => void;
};

export function createSessionRequests(dependencies: Dependencies): SessionRequests {
  const { session, onItem, call, random, acceptFrom, leavingRole, me, unsetRole } = dependencies;
  const closed = new AbortController();
  const closing = closed.signal;
  // Every call that waits for a retry listens to it.
  setMaxListeners(0, closing);
  const link = createRequestLink({ ...dependencies, closing });
  const sender = createRequestSender({ session, link, random, follow: createFollower(link, call) });
  const firstBegins = createFirstBegins(link);
  const begin = (message: ReceivedMessage): Promise<OwnWork> =>
    beginWork(link, message, firstBegins.takeReport(message.id));
  return {
    api: {
      request: sender.send,
      requests: { get: sender.get, begin },
      onRequest: (handler, options) => {
        if (unsetRole !== undefined) warnOfUnsetRole(me.actor, unsetRole);
        const server = { session: session(), onItem, closing, acceptFrom, leavingRole, begin, firstBegins };
        return serveRequests(server, handler, options);
      },
    },
    firstBegins,
    reconnected: () => link.recheck(),
    close: () => closed.abort(),
  };
}

/** Tells a programmer that `onRequest` will get none of the requests for the actor's role. */
function warnOfUnsetRole(actor: string, role: string): void {
  emitWarning(`${actor} has the role ${role}, but this session takes none of that role's requests`, {
    code: "COTAL_ROLE_NOT_SET",
    detail: `To take them, pass role: ${JSON.stringify(role)} to connect().`,
  });
}
