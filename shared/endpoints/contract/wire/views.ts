/**
 * Lists the views and who may request each. A view lets a bearer token connect with a special-purpose profile, such as
 * `admin`, instead of `agent` (§10). It inherits none of the agent's permissions.
 *
 * Only the token exchange selects a view, and the auth callout checks it against the ledger at every connect.
 *
 * Invariants
 * 1. Only views in `VIEWS` exist, although the specification defines more.
 * 2. If a view has a `scope`, the actor's grant must list exactly that capability. `admin` does not imply the others.
 * 3. A token may carry a view's parameters, such as `managerInstanceId`, only together with that view.
 */
import { z } from "zod";
import { ID_TOKEN, LIFECYCLE_UID } from "../../../core/contract/grammar.ts";
import { isEndpointName } from "./grammar.ts";

/** The exchange's listeners: loopback for local programs, and public. */
export const ListenerKind = { Loopback: "loopback", Public: "public" } as const;
export type ListenerKind = (typeof ListenerKind)[keyof typeof ListenerKind];

/** How a caller authenticated: a person's ID token, an agent's secret, or a single-purpose reader token. */
export const AuthenticationKind = { Person: "person", Agent: "agent", DmReader: "dm-reader" } as const;
export type AuthenticationKind = (typeof AuthenticationKind)[keyof typeof AuthenticationKind];

export const View = {
  Admin: "admin",
  /** Deletes the history of one channel or of all channels. `ChannelPurger` allows only the former. */
  Purger: "purger",
  /** Changes channel settings. It cannot post. */
  ChannelWriter: "channel-writer",
  ChannelPurger: "channel-purger",
  /** For a user's own deployment tool, which reads and changes channel settings. */
  Deployer: "deployer",
  ManagerCaller: "manager-caller",
  SessionCaller: "session-caller",
  TransferWriter: "transfer-writer",
  /** Reads and acknowledges one actor's direct messages. */
  DmReader: "dm-reader",
  /** Registers one remote manager for the actor, and nothing else. Cotal's own managers present an ID token instead. */
  ManagerService: "manager-service",
} as const;
export type View = (typeof View)[keyof typeof View];

/** Capabilities that give access to views. `spawn` adds commands to the manager-caller view (§9). */
export const Scope = {
  Admin: "admin",
  Channels: "channels",
  Purge: "purge",
  Deploy: "deploy",
  Spawn: "spawn",
  Supervise: "supervise",
} as const;
export type Scope = (typeof Scope)[keyof typeof Scope];

export type ViewRule = {
  /** The listeners on which the view may be requested. `proof` lists how the caller may authenticate. */
  readonly listeners: readonly ListenerKind[];
  readonly proof: readonly AuthenticationKind[];
  /** The capability required at the exchange and at every connect. */
  readonly scope?: Scope;
};

const anywhere = [ListenerKind.Loopback, ListenerKind.Public];
const loopbackOnly = [ListenerKind.Loopback];
const person = [AuthenticationKind.Person];

export const VIEWS: Readonly<Record<View, ViewRule>> = {
  [View.Admin]: { listeners: loopbackOnly, proof: person, scope: Scope.Admin },
  [View.Purger]: { listeners: loopbackOnly, proof: person, scope: Scope.Admin },
  [View.ChannelWriter]: { listeners: anywhere, proof: person, scope: Scope.Channels },
  [View.ChannelPurger]: { listeners: anywhere, proof: person, scope: Scope.Purge },
  [View.Deployer]: { listeners: loopbackOnly, proof: person, scope: Scope.Deploy },
  [View.ManagerCaller]: { listeners: anywhere, proof: [AuthenticationKind.Person, AuthenticationKind.Agent] },
  [View.SessionCaller]: { listeners: anywhere, proof: person },
  [View.TransferWriter]: { listeners: anywhere, proof: person, scope: Scope.Admin },
  [View.DmReader]: { listeners: loopbackOnly, proof: [AuthenticationKind.DmReader] },
  [View.ManagerService]: { listeners: loopbackOnly, proof: person, scope: Scope.Supervise },
};

/** Views that need no parameters in the bearer token. */
export const PLAIN_VIEWS = [
  View.Admin,
  View.Purger,
  View.ChannelWriter,
  View.ChannelPurger,
  View.Deployer,
  View.DmReader,
  View.ManagerService,
] as const;

const count = z.int().nonnegative();

/** Restricts the connection to one manager instance. */
export const ManagerCallerClaim = z.strictObject({
  view: z.literal(View.ManagerCaller),
  managerInstanceId: z.string().regex(LIFECYCLE_UID),
});

/** Restricts the connection to one two-way stream with an endpoint (§13.6), until `exp` in Unix seconds. */
export const SessionCallerClaim = z.strictObject({
  view: z.literal(View.SessionCaller),
  session: z.strictObject({
    endpoint: z.string().refine(isEndpointName),
    sessionId: z.string().regex(ID_TOKEN),
    epoch: count,
    exp: count,
  }),
});

/** Restricts the connection to uploading one agent transcript to one manager instance (§8). */
export const TransferWriterClaim = z.strictObject({
  view: z.literal(View.TransferWriter),
  transferWriter: z.strictObject({
    instanceId: z.string().regex(LIFECYCLE_UID),
    /** SHA-256 of the transcript. */
    hex: z.string().regex(/^[0-9a-f]{64}$/),
  }),
});

/** The claims that a view adds to a bearer token. */
export type ViewClaim =
  | { readonly view?: undefined }
  | { readonly view: (typeof PLAIN_VIEWS)[number] }
  | z.infer<typeof ManagerCallerClaim>
  | z.infer<typeof SessionCallerClaim>
  | z.infer<typeof TransferWriterClaim>;

export function isView(text: string): text is View {
  return Object.hasOwn(VIEWS, text);
}
