/**
 * Builds each space's edge settings, including the handlers that turn its events into metrics and logs.
 *
 * Invariant: events carry no secrets, and log lines that clients can trigger are rate-limited.
 */
import type { Context } from "../../shared/daemon/process/lifecycle.ts";
import { RESTRICT_SIGN_IN_ADVICE } from "../../shared/identity/contract/exchange.ts";
import { RequestFault } from "./edge/callout-messages.ts";
import { DEV_ISSUER_NOTICE } from "./dev-issuer.ts";
import type { Rate } from "../../shared/endpoints/server/token-buckets.ts";
import { DEFAULT_LIMIT_SIZES, type LimitSizes } from "./edge/connect-limits.ts";
import type { TlsEvent } from "../../shared/daemon/http/tls.ts";
import { idpSettings } from "./idp-settings.ts";
import { loopbackListeners } from "./loopback-listeners.ts";
import type { EdgeSettings } from "./open-edge.ts";
import { publicListeners } from "./public-listeners.ts";
import type { AuthValues } from "./config.ts";
import type { LogLimiter } from "../../shared/daemon/process/rate-limited-log.ts";
import { ServicePath } from "../../shared/user-services/contract/http.ts";
import { setupCommand } from "../../shared/core/keys/deployment.ts";

const SERVICE_ROUTES: readonly string[] = Object.values(ServicePath);

/** Separate log rate limits, so that a flood of rejections cannot hide a fault. */
export type EdgeLogLimiters = { readonly refusals: LogLimiter; readonly faults: LogLimiter };

/** Throws `bad-request` if the settings conflict. */
export function edgeSettings(
  context: Context<AuthValues>,
  logLimiters: EdgeLogLimiters,
): (space: string) => Omit<EdgeSettings, "onChat"> {
  const { values, metrics, log } = context;
  const connects = metrics.counter({
    name: `${metrics.prefix}connects_total`,
    help: "Auth callout requests, by result.",
    labels: ["space", "result"],
  });
  const connectSeconds = metrics.histogram({
    name: `${metrics.prefix}connect_duration_seconds`,
    help: "Time taken to answer an auth callout request.",
    labels: ["space"],
  });
  const exchanges = metrics.counter({
    name: `${metrics.prefix}exchanges_total`,
    help: "Token exchanges, by listener and result.",
    labels: ["space", "listener", "result"],
  });
  const exchangeSeconds = metrics.histogram({
    name: `${metrics.prefix}exchange_duration_seconds`,
    help: "Time taken to answer a token exchange.",
    labels: ["space"],
  });
  const serviceRequests = metrics.counter({
    name: `${metrics.prefix}service_requests_total`,
    help: "Requests to the routes of unattended services, by result: ok, or the reason for a refusal.",
    labels: ["space", "result"],
  });
  const idp = idpSettings(values);
  if (idp?.unrestricted === true) {
    const fields = { issuer: idp.issuer, next: RESTRICT_SIGN_IN_ADVICE };
    log.warn("Anyone with an account at the identity provider can join, read and post", fields);
  }
  const onFetch = keyFetchTelemetry(context);
  const onTls = tlsTelemetry(context);
  const publicListener = publicListeners(values);
  const loopbackListener = loopbackListeners(values);
  // An event with a `cause` (a thrown error) counts as a fault, and any other as a rejection.
  const limiterFor = (cause: unknown): LogLimiter => (cause === undefined ? logLimiters.refusals : logLimiters.faults);
  return (space) => ({
    idp: idp && { ...idp, onFetch: onFetch(space) },
    devIssuer: values.devIssuer,
    serviceEndpoints: values.serviceEndpoints,
    exchangeFile: values.exchangeFile,
    loopbackListener: loopbackListener(space),
    publicListener: publicListener(space),
    clientServers: values.clientServers,
    connects: values.connects,
    limits: limitSizes(values),
    exchanges: values.exchanges,
    chatProofSeconds: values.chatProofSeconds,
    probes: ratePerMinute(values.probes),
    selection: { refusals: values.selectionRefusals, seconds: values.selectionSeconds },
    onCallout: (event) => {
      if (event.kind === "unreadable") {
        const { fault } = event;
        connects.inc({ space, result: fault });
        logLimiters.refusals((dropped) =>
          log.warn("Cannot read an auth callout request", { space, fault, next: adviceFor(fault), ...dropped }),
        );
        return;
      }
      if (event.kind === "unanswered") {
        connects.inc({ space, result: event.kind });
        logLimiters.faults((dropped) =>
          log.warn("Could not answer an auth callout request", { space, err: event.cause, ...dropped }),
        );
        return;
      }
      connects.inc({ space, result: event.kind === "allowed" ? "ok" : event.reason });
      connectSeconds.observe({ space }, event.milliseconds / 1000);
      if (event.kind === "allowed") log.debug("connected", { space, principal: event.principal });
      else {
        const { principal, line, cause } = event;
        limiterFor(cause)((dropped) => log.info("denied", { space, principal, reason: line, err: cause, ...dropped }));
      }
    },
    onExchange: ({ listener, result, principal, milliseconds, cause }) => {
      const labels = { space, listener, result };
      exchanges.inc(labels);
      exchangeSeconds.observe({ space }, milliseconds / 1000);
      const fields = { ...labels, principal };
      if (cause === undefined) log.debug("exchanged", fields);
      else logLimiters.faults((dropped) => log.warn("Token exchange failed", { ...fields, err: cause, ...dropped }));
    },
    onResponse: ({ route, status, reason, cause }) => {
      if (SERVICE_ROUTES.includes(route) && cause === undefined) serviceRequests.inc({ space, result: reason ?? "ok" });
      if (status < 500) return;
      const fields = { space, route, status, reason, err: cause };
      limiterFor(cause)((dropped) => log.warn("HTTP request failed", { ...fields, ...dropped }));
    },
    onTls: onTls(space),
    onDevIssuer: () => log.warn(DEV_ISSUER_NOTICE, { space }),
  });
}

function keyFetchTelemetry({ log, metrics }: Context<AuthValues>): (space: string) => (error?: unknown) => void {
  const failing = metrics.gauge({
    name: `${metrics.prefix}issuer_keys_failing`,
    help: "1 if the last fetch of the identity provider's signing keys failed.",
    labels: ["space"],
  });
  return (space) => (error) => {
    failing.set({ space }, error === undefined ? 0 : 1);
    if (error !== undefined) log.warn("Cannot fetch the identity provider's signing keys", { space, err: error });
  };
}

function adviceFor(fault: RequestFault): string {
  return fault === RequestFault.Expired
    ? "this machine's clock is ahead of the broker's, or this process was paused: synchronise both clocks with NTP"
    : "if no client can connect, this service's keys do not match the broker's auth account: " +
        `resend the accounts with ${setupCommand()}`;
}

const ratePerMinute = (perMinute: number): Rate => ({ burst: perMinute, perMinute });

function limitSizes({ connectsPerActor, connectsPerOwner, connectsPerHost }: AuthValues): LimitSizes {
  return {
    ...DEFAULT_LIMIT_SIZES,
    actor: ratePerMinute(connectsPerActor),
    owner: ratePerMinute(connectsPerOwner),
    host: ratePerMinute(connectsPerHost),
  };
}

/** Certificates are normally renewed weeks ahead, so less than this means that a renewal was missed. */
const EXPIRY_WARNING_MS = 7 * 86_400_000;
const RENEW_ADVICE = "replace the certificate and key files; they are reloaded automatically";

function tlsTelemetry({ log, metrics }: Context<AuthValues>): (space: string) => (event: TlsEvent) => void {
  const expiry = metrics.gauge({
    name: `${metrics.prefix}certificate_end_seconds`,
    help: "Expiry of the public exchange's certificate, in Unix seconds.",
    labels: ["space"],
  });
  return (space) => (event) => {
    switch (event.kind) {
      case "expiry": {
        const remainingMs = event.at - Date.now();
        expiry.set({ space }, event.at / 1000);
        const fields = { space, at: new Date(event.at).toISOString(), next: RENEW_ADVICE };
        if (remainingMs <= 0)
          log.error("The public exchange's certificate has expired; clients will reject it", fields);
        else if (remainingMs < EXPIRY_WARNING_MS) log.warn("The public exchange's certificate expires soon", fields);
        break;
      }
      case "renewed":
        log.info("Reloaded the public exchange's certificate", { space });
        break;
      case "reload-failed":
        log.warn("Cannot use the public exchange's new certificate; still serving the previous one", {
          space,
          err: event.cause,
        });
        break;
      case "exposed":
        log.warn("The public exchange's private key is accessible to other users", { space, warning: event.warning });
    }
  };
}
