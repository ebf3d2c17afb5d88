/**
 * Setup for the `call` benchmark: a broker with Cotal's configuration, a caller and servers with realistic permissions,
 * and an unrestricted user for the baseline.
 */
import { fork } from "node:child_process";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { type NatsConnection, connect } from "@nats-io/transport-node";
import { NO_SUBJECT_CACHE } from "../../../services/trust/server-config.ts";
import { watchDenials } from "../../../shared/core/broker/connection/denials.ts";
import { type EndpointClient, createEndpointClient } from "../../../shared/endpoints/client/endpoint-client.ts";
import { type RequestTransport, createTransport } from "../../../shared/endpoints/client/transport.ts";
import { pooledRandom } from "../../../shared/core/random.ts";
import { profileRows } from "../../../shared/profiles/matrix.ts";
import { serviceRows } from "../../../shared/user-services/permissions.ts";
import { permissionsOf } from "../../../shared/profiles/permissions.ts";
import { Account, type Row } from "../../../shared/core/contract/permission-row.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import {
  OPEN_OWNER,
  generateLifecycleUid,
  generateNonce,
  principal,
  type Caller,
} from "../../../shared/core/contract/principals.ts";
import { startBroker } from "../../support/broker/nats-server.ts";
import { COMMAND, type CallServerSetup, ENDPOINT, EPOCH, FLOOR, SILENT, SPACE } from "./call-contract.ts";
import { ask, endChild } from "../support/child.ts";

/** Unrestricted. */
export const OPEN_USER = "open";

const SERVERS = 4;
const CROWD = "crowd";
const FLOOR_USER = "floor";

export type CallSetup = {
  /** The caller's connection, with an agent's permissions. */
  readonly nc: NatsConnection;
  readonly caller: Caller;
  readonly inboxPrefix: string;
  /** An unrestricted connection. */
  readonly open: NatsConnection;
  readonly newTransport: () => RequestTransport;
  readonly newClient: () => EndpointClient;
  /** Starts the next of four single-instance servers. The first also serves the floor and the reads. */
  readonly addServer: () => Promise<void>;
  /** Replaces all servers with one process that has the given number of instances. */
  readonly startCrowd: () => Promise<void>;
  readonly close: () => Promise<void>;
};

const PROGRAM = join(import.meta.dirname, "call-server.ts");
const draw = (): string => generateLifecycleUid(randomBytes);

export async function openCallSetup(crowd: number): Promise<CallSetup> {
  const caller = { principal: principal(OPEN_OWNER, "bench"), uid: draw() };
  const inboxNonce = generateNonce(randomBytes);
  const ids = { servers: Array.from({ length: SERVERS }, draw), crowd: Array.from({ length: crowd }, draw) };
  const floor = draw();
  const broker = await startBroker({
    lines: [
      NO_SUBJECT_CACHE,
      `authorization: ${JSON.stringify({
        users: [
          login(OPEN_USER),
          login("caller", callerRows(caller, inboxNonce)),
          ...ids.servers.map((id, at) => login(`server${at}`, rowsOf(ENDPOINT, id))),
          login(
            CROWD,
            ids.crowd.flatMap((id) => rowsOf(ENDPOINT, id)),
          ),
          login(FLOOR_USER, rowsOf(FLOOR, floor)),
        ],
      })}`,
    ],
  });
  const prefix = inboxPrefix(caller.uid, inboxNonce);
  // Skip per-request stack traces, as Cotal does. This is also fastest for the baseline.
  const dial = (user: string, more = {}) =>
    connect({ servers: broker.url, user, pass: user, noAsyncTraces: true, ...more });
  const nc = await dial("caller", { inboxPrefix: prefix });
  const open = await dial(OPEN_USER);
  const denials = watchDenials(nc);
  const newTransport = (): RequestTransport =>
    createTransport({ nc, space: SPACE, caller, name: "bench", inboxPrefix: prefix, denials, random: pooledRandom() });
  const running: { readonly stop: () => Promise<void> }[] = [];
  const end = async (): Promise<void> => {
    for (const server of running.splice(0)) await server.stop();
  };
  return {
    nc,
    caller,
    inboxPrefix: prefix,
    open,
    newTransport,
    newClient: () => createEndpointClient({ transport: newTransport() }),
    addServer: async () => {
      const at = running.length;
      const first = at === 0 ? { floor: { user: FLOOR_USER, instance: floor } } : {};
      const instances = ids.servers.slice(at, at + 1);
      running.push(await startServer({ url: broker.url, user: `server${at}`, instances, reads: at === 0, ...first }));
    },
    startCrowd: async () => {
      await end();
      running.push(await startServer({ url: broker.url, user: CROWD, instances: ids.crowd, reads: true }));
    },
    close: async () => {
      await end();
      await nc.close();
      await open.close();
      await broker.stop();
    },
  };
}

async function startServer(setup: CallServerSetup): Promise<{ readonly stop: () => Promise<void> }> {
  const child = fork(PROGRAM);
  await ask(child, "setup", setup);
  return { stop: () => endChild(child) };
}

/** An agent with a few channels and a capability for each benchmark endpoint. */
function callerRows(holder: Caller, inboxNonce: string): Row[] {
  return profileRows("agent", {
    space: SPACE,
    holder,
    inboxNonce,
    allowSubscribe: ["general", "team.>"],
    allowPublish: ["general", "team.>"],
    role: "reviewer",
    commands: [ENDPOINT, FLOOR, SILENT].map((endpoint) => ({ endpoint, command: COMMAND, scatter: true })),
    serves: false,
  });
}

function rowsOf(endpoint: string, instanceId: string): Row[] {
  const holder = { principal: principal(OPEN_OWNER, `svc_${instanceId}`), uid: draw() };
  const inboxNonce = generateNonce(randomBytes);
  return serviceRows({ space: SPACE, holder, inboxNonce, instanceId, epoch: EPOCH, endpoint, commands: [COMMAND] });
}

/** A user entry for the broker configuration. Without rows it is unrestricted. */
function login(user: string, rows?: readonly Row[]): object {
  if (rows === undefined) return { user, password: user };
  const { pub: publish, sub: subscribe } = permissionsOf(rows, Account.Front);
  return { user, password: user, permissions: { publish, subscribe } };
}
