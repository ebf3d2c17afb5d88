/** The ways in which a test reaches a fixture's brokers: SDK sessions, calls and plain connections. */
import { randomBytes } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { type Connection, openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { type Call, createCaller } from "../../../shared/endpoints/client/caller.ts";
import { watchDenials } from "../../../shared/core/broker/connection/denials.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import {
  OPEN_OWNER,
  generateLifecycleUid,
  generateNonce,
  principal,
} from "../../../shared/core/contract/principals.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { MintAnswer } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { type Credential, formatCreds, parseCreds, readCredsFile } from "../../../shared/identity/keys/creds.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { READS_CLUSTER } from "../../../shared/spaces/contract/reads.ts";
import { type IssuedAudit, auditIssues } from "../harness/issued-audit.ts";
import { connectStoreObserver } from "./store-observer.ts";
import { type Fixture, deferGroup } from "./fixture.ts";
import { sessionsOf } from "./sessions.ts";

export type MintOptions = {
  readonly actor: string;
  readonly owner?: string;
  readonly name?: string;
  readonly profile?: "agent" | "observer" | "admin" | "channel-writer" | "probe";
  readonly subscribe?: readonly string[];
  readonly publish?: readonly string[];
  readonly role?: string;
  readonly capabilities?: readonly string[];
  readonly space?: string;
};

/** A minted credential's file content and connection details. */
export type Minted = { readonly text: string } & Credential;

export type CallOptions = {
  readonly space?: string;
  readonly as?: Credential;
  readonly deadlineMs?: number;
  /** Defaults to the delivery service for its reads and to the provisioner otherwise. */
  readonly endpoint?: EndpointName;
};

type Target = {
  readonly servers: readonly string[];
  /** The first is the default. */
  readonly spaces: readonly string[];
  readonly isOpen: () => boolean;
};

export type Clients = ReturnType<typeof clientsOf>;

/** Everything that is opened here is closed when the fixture stops. All but sessions use the first server. */
export function clientsOf(fixture: Fixture, { servers, spaces, isOpen }: Target) {
  const { state } = fixture;
  const [[url = ""], [first = "main"]] = [servers, spaces];
  const audits = new Map<string, IssuedAudit>();
  fixture.defer(() => Promise.all([...audits.values()].map((audit) => audit.end())));
  const keep = deferGroup<Connection>(fixture, (connection) => connection.close());

  const dial = async (login: Pick<Parameters<typeof openConnection>[0], "authenticator" | "inboxPrefix">) =>
    keep(await openConnection({ servers: [url], name: "test", reconnect: { kind: "endless" }, ...login }));
  const open = ({ jwt, sign, view }: Credential): Promise<Connection> =>
    dial({ authenticator: { jwt: () => jwt, sign }, inboxPrefix: inboxPrefix(view.uid, view.inboxNonce) });
  const openPlain = (): Promise<Connection> =>
    dial({ inboxPrefix: inboxPrefix(generateLifecycleUid(randomBytes), generateNonce(randomBytes)) });
  const openStore = async (space = first): Promise<Connection> =>
    isOpen() ? openPlain() : keep(await connectStoreObserver(state, url, space));
  const operator = (space = first): Credential => readCredsFile(trustPaths(state).operatorCreds(space));

  const connections = new Map<string, Promise<Connection>>();
  /** One caller per connection and space, because each uses one of the credential's limited subscriptions. */
  const callers = new Map<string, Call>();
  const call = async (command: string, args: unknown, options: CallOptions = {}): Promise<unknown> => {
    const { space = first, as, deadlineMs = 25_000, endpoint = servedBy(command) } = options;
    const credential = isOpen() ? undefined : (as ?? operator(space));
    const key = credential?.jwt ?? space;
    const pending = connections.get(key) ?? (credential === undefined ? openPlain() : open(credential));
    connections.set(key, pending);
    const connection = await pending;
    const caller = credential?.view ?? {
      principal: principal(OPEN_OWNER, "tester"),
      uid: generateLifecycleUid(randomBytes),
    };
    const ask =
      callers.get(`${space} ${key}`) ??
      createCaller({
        nc: connection.nc,
        space,
        caller: { principal: caller.principal, uid: caller.uid },
        name: "test",
        inboxPrefix: connection.inboxPrefix,
        denials: watchDenials(connection.nc),
        random: randomBytes,
      });
    callers.set(`${space} ${key}`, ask);
    return (await ask(endpoint, command, args, { deadlineMs })).data;
  };

  const mint = async (options: MintOptions): Promise<Minted> => {
    const { actor, owner = "acme", name = actor, profile = "agent", space = first, role, capabilities } = options;
    const key = newKey("user");
    const permissions = { allowSubscribe: options.subscribe, allowPublish: options.publish, role, capabilities };
    const given = Object.fromEntries(Object.entries(permissions).filter(([, value]) => value !== undefined));
    const data = await call("mint", { profile, owner, actor, name, userKey: key.publicKey, ...given }, { space });
    const text = formatCreds(MintAnswer.parse(data).jwt, key);
    return { text, ...parseCreds(text) };
  };
  const sessions = sessionsOf({ servers, spaces, mint });
  fixture.defer(sessions.closeAll);

  return {
    url,
    servers,
    spaces,
    sessions,
    /** The operator's own credential of a space. */
    operator,
    mint,
    /** Calls an endpoint, as the operator unless told otherwise. */
    call,
    open,
    connect: async (credential: Credential): Promise<NatsConnection> => (await open(credential)).nc,
    /** Connects to an open space with a new lifecycle and no credential. */
    connectOpen: async (): Promise<NatsConnection> => (await openPlain()).nc,
    /** An unrestricted connection to the store account, for inspection. */
    store: async (space?: string): Promise<NatsConnection> => (await openStore(space)).nc,
    /** Another such connection, which the test may close. */
    openStore,
    /** Starts the credential audit of a space. Its rows are checked when the fixture stops. */
    audit: async (space = first, credentialSeconds?: number): Promise<void> =>
      void audits.set(space, await auditIssues(state, url, space, undefined, credentialSeconds)),
    /** Records an issued bearer token for the audit. */
    issued: (bearer: string, space: string): void => audits.get(space)?.bearer(bearer),
  };
}

/** Returns which of the two daemons serves a built-in command. */
export const servedBy = (command: string): EndpointName =>
  READS_CLUSTER.commands.some(({ name }) => name === command) ? EndpointName.Delivery : EndpointName.Provisioner;
