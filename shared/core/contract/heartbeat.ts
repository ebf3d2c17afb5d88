/**
 * The heartbeats with which a process that shares requests with others shows that it is still running. A daemon sends
 * them in the store account, and an instance of a user's endpoint in the front account.
 */
import { z } from "zod";
import { Account, type HolderScope, type Row, pub, sub } from "./permission-row.ts";
import { spaceSubjects } from "./subjects.ts";

export const HEARTBEAT_MS = 2000;

export const Heartbeat = z.object({
  /** The daemon or the endpoint. */
  service: z.string().max(64),
  /** For a daemon, a random id that is also the last word in the name of each of its connections. */
  processId: z.string().regex(/^[0-9a-f]{16}$/),
  intervalMs: z.int().positive(),
});
export type Heartbeat = z.infer<typeof Heartbeat>;

export const heartbeatSubject = (space: string): string => `${spaceSubjects(space).prefix}.daemon.heartbeat`;

/** An instance is not trusted to name itself, so its heartbeat has its identity in the subject. */
export const InstanceHeartbeat = z.strictObject({ intervalMs: z.literal(HEARTBEAT_MS) });

export const instanceHeartbeatSubject = (space: string, endpointToken: string, instanceId: string): string =>
  `${spaceSubjects(space).prefix}.heartbeat.${endpointToken}.${instanceId}`;

/** Returns `undefined` for a stored message that a client has had delivered here, which keeps its own subject. */
export function instanceOfHeartbeat(space: string, subject: string): Omit<Heartbeat, "intervalMs"> | undefined {
  const [service = "", processId = ""] = subject.split(".").slice(-2);
  return subject === instanceHeartbeatSubject(space, service, processId) ? { service, processId } : undefined;
}

/** Identifies a connection. `cid` is the server's ID for it, which that server never reuses. */
const ConnectionRef = z.object({ server: z.string().max(64), cid: z.int() });
export type ConnectionRef = Readonly<z.infer<typeof ConnectionRef>>;

export const MAX_LOST_CONNECTIONS = 256;

/**
 * The connections that a process has lost, but that the broker may still hold. It is sent on the process's heartbeat
 * subject, and does not count as a heartbeat. An instance's `processId` must be the instance id in that subject.
 */
export const LossReport = z.object({
  processId: z.string().min(1).max(64),
  lost: z.array(ConnectionRef).max(MAX_LOST_CONNECTIONS),
});
export type LossReport = z.infer<typeof LossReport>;

export const sendHeartbeatRows = ({ space }: HolderScope): Row[] => [
  pub(Account.Store, heartbeatSubject(space), "show that this process is running"),
];

export const watchHeartbeatRows = ({ space }: HolderScope): Row[] => [
  sub(Account.Store, heartbeatSubject(space), "notice daemons that have stopped running"),
  sub(
    Account.Front,
    instanceHeartbeatSubject(space, "*", "*"),
    "notice endpoints' instances that have stopped running",
  ),
  pub(Account.Front, instanceHeartbeatSubject(space, "delivery", "*"), "check that instances' heartbeats can arrive"),
];
