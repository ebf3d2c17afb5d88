/** What all parts of a client process share: its machine, its logins and its output. */
import { z } from "zod";
import { signedIn } from "../../../../shared/local/signed-in.ts";
import { trustPaths } from "../../../../shared/identity/keys/folder.ts";
import { type Session, type SessionOptions, connect } from "../../../../shared/sdk/index.ts";
import { MACHINES, type MachineName, SERVERS, SPACE } from "../topology.ts";
import { host, log, state } from "./process.ts";

export { log, record, root, state } from "./process.ts";

export const machine = z.enum(MACHINES).parse(host);

/** An extracted earlier release. If it is set, each machine also has the readers of `other-clients.ts`. */
export const RELEASED_CHECKOUT = process.env["COTAL_TEST_RELEASED_CHECKOUT"];

export const CHANNEL = "work";
export const GUEST_CHANNEL = "guests";
export const ROLE = "helper";
export const ENDPOINT = "com.example.work";
export const SERVICE = "work";

export const actorOn = (name: MachineName): string => `client_${name}`;
export const hostOn = (name: MachineName): string => `host_${name}`;
export const sleeperOn = (name: MachineName): string => `sleeper_${name}`;
export const otherClientsOn = (name: MachineName): string[] => [`stock_${name}`, `released_${name}`];
export const visitorOn = (name: MachineName): string => `visitor_${name}`;

export function login(actor: string): SessionOptions {
  return { servers: SERVERS, credentials: signedIn({ actor, state, space: SPACE }) };
}

export function connectOperator(): Promise<Session> {
  const credentials = { kind: "static", file: trustPaths(state).operatorCreds(SPACE) } as const;
  return connect({ servers: SERVERS, credentials, presence: false, onEvent: (event) => log("operator", event) });
}
