/**
 * Opens one space: starts processing its services' inputs, serves the operator's commands, and adds it to the gateway.
 */
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { brokerLedgerStore } from "../../shared/identity/server/broker-store.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import { serveAndRegister } from "../../shared/daemon/endpoint.ts";
import { joinWithoutKeys, summarise } from "../../shared/daemon/join.ts";
import type { OpenedSpace } from "../../shared/daemon/run.ts";
import type { SpaceScope } from "../../shared/daemon/scope.ts";
import { actorReader } from "./actors.ts";
import { administrationHandlers, listServices } from "./administration.ts";
import type { QuotaLimits } from "./gateway/quotas.ts";
import { type Realm, createRealm } from "./gateway/realm.ts";
import { applicationCalls } from "./processor/application-calls.ts";
import { startProcessors } from "./processor/leases.ts";
import { ServingStore } from "./store.ts";
import type { ProcessorTelemetry } from "./telemetry.ts";

export type SpaceOptions = QuotaLimits & {
  readonly url: string;
  readonly telemetry: ProcessorTelemetry;
  /** The spaces that the gateway currently serves, by name. */
  readonly realms: Map<string, Realm>;
};

export async function openSpace(scope: SpaceScope, options: SpaceOptions): Promise<OpenedSpace> {
  const { space } = scope;
  const { url, maxInputs, telemetry, realms } = options;
  const instance = await joinWithoutKeys(scope, "serving");
  const { nc } = instance.store;
  const store = new ServingStore(nc, createWriter({ nc }), space);
  void clearCacheOnReconnect(store);
  const readActor = actorReader(brokerLedgerStore(nc, store.writer, space), instance.mode);
  // The principal from which applications receive their calls.
  const origin = dotForm(instance.me.principal);

  const holder = { holder: `${instance.me.uid}.${instance.incarnation.epoch}`, principal: origin };
  const processors = startProcessors({ store, telemetry, call: applicationCalls(scope, instance) }, holder);
  scope.onStop(processors.stop);

  realms.set(space, createRealm(store, readActor, { ...scope, ...options }));
  scope.onClose(() => realms.delete(space));

  const admin = { store, readActor, origin, url, maxInputs, onPublish: processors.claim };
  // Updates the metrics about once a minute.
  scope.onRenew(async () => telemetry.measured(await listServices(admin)));
  const served = await serveAndRegister(scope, instance, {
    endpoint: EndpointName.Serving,
    handlers: administrationHandlers(admin),
  });
  scope.onStop(served.stop);
  return { summary: { ...summarise(instance), url } };
}

async function clearCacheOnReconnect(store: ServingStore): Promise<void> {
  for await (const { type } of store.nc.status()) if (type === "reconnect") store.clearCache();
}
