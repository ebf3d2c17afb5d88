/** The gateway, processor and application, started separately so that a test can stop or crash each one. */
import { actorReader } from "../../../services/serving/actors.ts";
import { servingConfig, type ServingSettings } from "../../../services/serving/config.ts";
import { listen } from "../../../services/serving/gateway/listen.ts";
import { createRealm } from "../../../services/serving/gateway/realm.ts";
import { applicationCalls } from "../../../services/serving/processor/application-calls.ts";
import { type ProcessorOptions, runProcessor } from "../../../services/serving/processor/processor.ts";
import { ServingStore } from "../../../services/serving/store.ts";
import { gatewayTelemetry, processorTelemetry } from "../../../services/serving/telemetry.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { type WriteCrashPoint, createWriter } from "../../../shared/core/broker/storage/write.ts";
import { createMetrics } from "../../../shared/daemon/process/metrics.ts";
import { type Host, hostEndpoint } from "../../../shared/sdk/endpoint/index.ts";
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import type { Configuration } from "../../../shared/serving/rows/records.ts";
import { refuse } from "../../../shared/serving/contract/refusals.ts";
import { joinWithoutKeys } from "../../../shared/daemon/join.ts";
import { openScope } from "../../../shared/daemon/scope.ts";
import { type ApplicationOptions, servingApplication } from "../../../shared/serving/index.ts";
import { scopeOptions } from "../../support/spaces/scope.ts";

type Crash = { readonly crashAt?: WriteCrashPoint };
export type GatewaySetup = Crash &
  Partial<ServingSettings> & { readonly bodyTimeoutMs?: number; readonly perCaller?: number };
export type ProcessorSetup = Crash & Pick<ProcessorOptions, "observeMs" | "graceMs">;
export type Parts = Awaited<ReturnType<typeof joinAsDaemon>>;

/** Connects with the daemon's real credentials. */
export function joinAsDaemon(space: { readonly url: string; readonly state: string }) {
  return openScope(scopeOptions("serving", space), async (scope) => {
    const instance = await joinWithoutKeys(scope, "serving");
    const { nc } = instance.store;
    const openStore = ({ crashAt }: Crash = {}) => new ServingStore(nc, createWriter({ nc, crashAt }), scope.space);
    const readActor = actorReader(brokerLedgerStore(nc, createWriter({ nc }), scope.space), instance.mode);
    const sinks = { log: scope.log, metrics: createMetrics({ daemon: "serving", processMetrics: false }) };
    const telemetry = gatewayTelemetry(sinks);
    const processorOptions = {
      call: applicationCalls(scope, instance),
      telemetry: processorTelemetry(sinks)(scope.space),
    };

    const startGateway = async (setup: GatewaySetup = {}) => {
      const settings = { ...servingConfig.read({ env: {} }).values, port: 0, ...setup };
      const served = createRealm(openStore(setup), readActor, settings);
      const realm = (name: string) => {
        if (name !== scope.space) throw refuse("unknown_service");
        return served;
      };
      const gateway = await listen(settings, { realm, telemetry, bodyTimeoutMs: setup.bodyTimeoutMs ?? 60_000 });
      scope.onStop(gateway.close);
      return { ...gateway, store: served.store };
    };
    /** Runs without a lease. `ended` resolves with the error that stopped it, if any. */
    const startProcessor = (configuration: Configuration, setup: ProcessorSetup = {}) => {
      const stopping = new AbortController();
      const options = { ...processorOptions, store: openStore(setup), observeMs: 20, ...setup };
      // Like the daemon, start again if the broker was too slow.
      const run = (): Promise<unknown> =>
        runProcessor(options, configuration, stopping.signal).catch((error: unknown) =>
          isCode(error, "unavailable") && !stopping.signal.aborted ? run() : error,
        );
      const ended = run();
      const stop = async (): Promise<void> => {
        stopping.abort();
        await ended;
      };
      scope.onStop(stop);
      return { ended, stop };
    };
    return { store: openStore(), origin: dotForm(instance.me.principal), readActor, startGateway, startProcessor };
  });
}

export type ApplicationSetup = { readonly url: string; readonly credential: string; readonly endpoint: string } & Pick<
  ApplicationOptions,
  "service" | "origin"
>;

export function hostApplication(
  setup: ApplicationSetup,
  handlers: Pick<ApplicationOptions, "handle" | "onCancel">,
): Promise<Host> {
  const { url, credential, endpoint } = setup;
  return hostEndpoint(
    { servers: [url], credentials: { kind: "static", text: credential } },
    { endpoint, ...servingApplication({ ...setup, ...handlers }) },
  );
}
