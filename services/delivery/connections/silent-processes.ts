/**
 * Disconnects a process that has stopped sending heartbeats, because it is frozen or its machine is lost.
 *
 * The broker would keep such a process connected for up to eight minutes. Meanwhile it would receive its share of the
 * service's requests, and a standby could not replace it as the auth service's primary.
 *
 * Invariants
 * 1. A mistake costs the process a reconnect and nothing else. No write is fenced by this.
 * 2. Silence counts only while this process receives its own heartbeats, because otherwise the fault may be here.
 * 3. A service's only running process is left alone, since no other could do its work.
 */
import type { ConnectionRef, Heartbeat } from "../../../shared/core/contract/heartbeat.ts";

/** Longer than the four intervals for which a process can be silent while it leaves a dead broker. */
const SILENT_INTERVALS = 4.5;
/** After a gap in its own heartbeats, this process first gives the others time to be heard. */
const GAP_INTERVALS = 1.9;
/** While a broker is down, no scan can prove that a process has no connection left. */
const MAX_ATTEMPTS = 5;
/** By then, the broker's own pings have disconnected it. */
const FORGET_MS = 600_000;

/** Closes all of a process's connections, or `only` some. `isGone` means that a complete scan found none of them. */
export type DisconnectProcess = (
  processId: string,
  only?: (connection: ConnectionRef) => boolean,
) => Promise<{ readonly closed: number; readonly isGone: boolean }>;

export type SilenceDeps = {
  readonly ownId: string;
  readonly disconnect: DisconnectProcess;
  readonly onDisconnected: (service: string, connections: number) => void;
  /** Monotonic milliseconds. */
  readonly now: () => number;
};

type Process = Heartbeat & { readonly heardAt: number; attempts: number };

/** Returns the handler of heartbeats. Each of this process's own starts a check of the others. */
export function createSilenceCheck(deps: SilenceDeps): (heartbeat: Heartbeat) => Promise<void> {
  const { ownId, now } = deps;
  const processes = new Map<string, Process>();
  let listeningSince = now();
  let isChecking = false;

  const isSilent = ({ heardAt, intervalMs }: Process): boolean =>
    now() - heardAt > SILENT_INTERVALS * intervalMs && now() - listeningSince > GAP_INTERVALS * intervalMs;

  const disconnect = async (silent: Process): Promise<void> => {
    silent.attempts += 1;
    const { closed, isGone } = await deps.disconnect(silent.processId);
    if (closed > 0) deps.onDisconnected(silent.service, closed);
    const hasReturned = processes.get(silent.processId) !== silent;
    if (!hasReturned && (isGone || silent.attempts >= MAX_ATTEMPTS)) processes.delete(silent.processId);
  };

  return async (heartbeat) => {
    const previous = processes.get(heartbeat.processId);
    processes.set(heartbeat.processId, { ...heartbeat, heardAt: now(), attempts: 0 });
    if (heartbeat.processId !== ownId) return;
    if (now() - (previous?.heardAt ?? -Infinity) > GAP_INTERVALS * heartbeat.intervalMs) listeningSince = now();
    if (isChecking) return;
    for (const [id, { heardAt }] of processes) if (now() - heardAt > FORGET_MS) processes.delete(id);
    const known = [...processes.values()];
    const runningServices = new Set(known.filter((each) => !isSilent(each)).map(({ service }) => service));
    const replaceable = known.filter((each) => isSilent(each) && runningServices.has(each.service));
    isChecking = true;
    await Promise.all(replaceable.map(disconnect)).finally(() => (isChecking = false));
  };
}
