/** Starts the file sweep of one space, and returns the handlers of the file commands. */
import type { NatsConnection } from "@nats-io/transport-node";
import { sweepUntilStopped } from "../../../shared/daemon/retention.ts";
import { type SpaceScope, stopSignal } from "../../../shared/daemon/scope.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/serve.ts";
import { FILES_CLUSTER } from "../../../shared/messaging/contract/files.ts";
import type { Mediator } from "../mediator/dependencies.ts";
import type { ReadCallerLimits } from "../requests/role-limits.ts";
import type { FileTelemetry } from "../telemetry/files.ts";
import { readFile } from "./read.ts";
import { type FileLimits, FileStore } from "../file-store/store.ts";
import { createFileSweep, fileUsage, uploadIdleSeconds } from "./sweep.ts";
import { writeFile } from "./write.ts";

export type FileOptions = { readonly limits: FileLimits; readonly telemetry: FileTelemetry };

/** Downloads use the mediator's read-only connection, and everything else uses `store`. */
export function serveFiles(
  scope: SpaceScope,
  store: NatsConnection,
  mediator: Mediator,
  { limits, telemetry }: FileOptions,
  readCallerLimits: ReadCallerLimits,
): HandlerTable {
  const { space, acl, isOpen } = mediator;
  const writeDeps = { store: new FileStore(store, space), limits, isOpen, telemetry, readCallerLimits };
  const stopping = stopSignal(scope);
  const onFault = (err: unknown): void => scope.log.warn("Could not remove expired files; retrying", { err });
  const sweepFiles = createFileSweep(writeDeps, stopping, onFault);
  const readDeps = { store: new FileStore(mediator.store, space), acl, isOpen, telemetry };
  void sweepUntilStopped(
    {
      retentionSeconds: () => Promise.resolve(uploadIdleSeconds(limits)),
      sweep: () => sweepFiles(Date.now()),
      onFault,
    },
    stopping,
  );
  return handlersOf(FILES_CLUSTER, {
    "file-write": (args, { caller, signal }) => writeFile(writeDeps, caller, args, signal),
    "file-read": (args, { caller }) => readFile(readDeps, caller, args),
    "file-usage": () => fileUsage(writeDeps),
  });
}
