/** A manager outside the deployment. It has no key of the space (§13.1). */
import { brokersAt } from "../../../shared/core/broker/connection/addresses.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { heldBytes } from "../../../shared/daemon/process/held-bytes.ts";
import type { Log } from "../../../shared/daemon/process/log.ts";
import { compileContract } from "../../../shared/endpoints/contract/schema/contract.ts";
import { EndpointName, Route } from "../../../shared/endpoints/contract/wire/grammar.ts";
import type { Registration } from "../../../shared/identity/contract/authorities.ts";
import { MANAGER_CLUSTER } from "../../../shared/agents/contract/manager.ts";
import { PEER_CLUSTER } from "../../../shared/agents/contract/remote.ts";
import { handlersOf, serveEndpoint } from "../../../shared/endpoints/server/serve.ts";
import { OPERATION_TABLE } from "../application.ts";
import type { HostApi } from "../host-api.ts";
import { lockDirectory, stopUnadoptedRunners } from "../instance.ts";
import { instanceReads } from "../instance-reads.ts";
import { migrateManagerData } from "../migrations/index.ts";
import { operationsWithoutExecution, refuseExecution } from "../no-execution.ts";
import { type Hosting, startRemoteHosting } from "./hosting.ts";
import { Link, type LinkOptions } from "./link.ts";
import type { RemoteSettings } from "../../../shared/agents/manager-process.ts";

export type RemoteOptions = RemoteSettings &
  Pick<LinkOptions, "register" | "onProblem" | "renewMs"> & {
    readonly log: Log;
    readonly onReady: (instanceId: string) => void;
    /** Stops the manager and its agents. With the reason `keep`, the agents stay running for the next manager. */
    readonly signal: AbortSignal;
  };

/** High, because requests wait for turns to end. */
const CONCURRENCY = 1024;
const MAX_READ_BYTES = 16 * 1024;

/** Resolves once stopped. Rejects if the first registration fails, or if the manager is removed from the space. */
export async function runRemoteManager(options: RemoteOptions): Promise<void> {
  const { space, server, hosting: settings, log, signal } = options;
  const unlock = settings && lockDirectory(settings.data, "stop it, or choose another --name");
  const broker = brokersAt(server);
  let hosting: Hosting | undefined;
  let instanceId = "";
  const link: Link = new Link({
    ...options,
    broker,
    onConnection: (connection, registration) => {
      ({ instanceId } = registration);
      hosting?.use(connection, registration);
      hosting ??=
        settings &&
        startRemoteHosting({ space, broker, settings, log, problem: () => link.problem }, connection, registration);
      const operations = hosting?.operations ?? operationsWithoutExecution(OPERATION_TABLE, instanceId);
      const status: HostApi["status"] = async () => ({
        ...(await operations.status(null)),
        degraded: link.problem?.message,
      });
      return servePeers(connection, space, registration, { ...operations, status }, settings?.workspace);
    },
  });
  try {
    if (settings) await migrateManagerData({ data: settings.data, log });
    await link.start(signal, (err) => log.warn("Cannot sign in yet; retrying", { err }));
    options.onReady(instanceId);
    await link.maintain(signal);
  } finally {
    await hosting?.close(signal.reason === "keep" ? "keep" : "stop");
    await link.close();
    unlock?.();
    if (settings && signal.aborted && signal.reason !== "keep") await stopUnadoptedRunners(settings.data);
  }
}

/**
 * Serves the `peer` command, by which the space's own managers run `operations` on this instance. With a `workspace`,
 * it also answers its owner's `manager-caller` view.
 */
export async function servePeers(
  { nc }: Connection,
  space: string,
  { instanceId, epoch }: Registration,
  operations: HostApi,
  workspace?: string,
): Promise<void> {
  const handlers = {
    ...handlersOf(PEER_CLUSTER, {
      peer: (request) => OPERATION_TABLE.answer(request, (name, args) => operations[name](args)),
    }),
    // `spawn` is only described here. The provisioner receives it, and the launch arrives through `peer`.
    ...(workspace !== undefined && { ...instanceReads(operations, workspace), spawn: refuseExecution }),
  };
  const contract = compileContract([workspace === undefined ? PEER_CLUSTER : MANAGER_CLUSTER]);
  await serveEndpoint({
    nc,
    space,
    instanceId,
    epoch,
    endpoint: EndpointName.Manager,
    onlyRoute: Route.Inst,
    contract: { ...contract, commands: new Map([...contract.commands].filter(([name]) => name in handlers)) },
    handlers,
    publicDescriptor: true,
    // A remote manager has no service record, and its gate stores this revision.
    registrationRevision: () => 0,
    lane: (command) => (command === "peer" ? command : "clients"),
    maxRequestBytes: (command) => (command === "peer" ? Infinity : MAX_READ_BYTES),
    heldBytes,
    concurrency: CONCURRENCY,
    perCaller: CONCURRENCY,
    onServed: () => undefined,
    now: () => performance.now(),
  });
}
