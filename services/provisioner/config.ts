/** Settings of the provisioner. */
import { setting } from "../../shared/daemon/process/config.ts";
import { BROKER_MODE, STRICT, wholeNumber } from "../../shared/daemon/process/settings.ts";
import { defineDaemonConfig } from "../../shared/daemon/config.ts";
import { CredentialLifetime } from "../../shared/core/keys/lifetimes.ts";

const DEFAULT_LIMITS = { concurrency: 128, perCaller: 32 };

export const provisionerConfig = defineDaemonConfig("provisioner", DEFAULT_LIMITS, {
  mode: BROKER_MODE,
  isStrict: STRICT,
  replicas: setting({
    env: "COTAL_REPLICAS",
    schema: wholeNumber(1, 3),
    default: 1,
    doc: "Replicas of each stream in a new space: 1, or 3 in a cluster. 2 is treated as 1, with a warning. Existing spaces are not changed.",
    example: "3",
  }),
  serveSeconds: setting({
    env: "COTAL_PROVISIONER_SERVE_SECONDS",
    schema: wholeNumber(5, CredentialLifetime.Service),
    default: CredentialLifetime.Service,
    doc: "Lifetime in seconds of a custom endpoint instance's credential. A running instance renews it. In a static space, a process that takes over the instance waits for it to expire.",
    example: "120",
  }),
});
