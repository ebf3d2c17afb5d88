/** Settings of the delivery service. */
import { setting } from "../../shared/daemon/process/config.ts";
import { BROKER_MODE, wholeNumber } from "../../shared/daemon/process/settings.ts";
import { defineDaemonConfig } from "../../shared/daemon/config.ts";

/** Maximum concurrent requests per space and per caller. */
const DEFAULT_LIMITS = { concurrency: 128, perCaller: 64 };

export const deliveryConfig = defineDaemonConfig("delivery", DEFAULT_LIMITS, {
  mode: BROKER_MODE,
  maxConnections: setting({
    env: "COTAL_DELIVERY_MAX_CONNECTIONS",
    schema: wholeNumber(1, 1_000_000),
    default: 512,
    doc: "Maximum connections of one actor. If it has more, its newest connections are closed.",
    example: "32",
  }),
  maxMessageRate: setting({
    env: "COTAL_DELIVERY_MAX_MESSAGE_RATE",
    schema: wholeNumber(100, 100_000_000),
    default: 200_000,
    doc: "Messages a second, including pulls and acknowledgements, above which an actor is disconnected. Averaged over at least five seconds.",
    example: "20000",
  }),
  membershipSeconds: setting({
    env: "COTAL_DELIVERY_MEMBERSHIP_SECONDS",
    schema: wholeNumber(1, 3600),
    default: 5,
    doc: "Seconds between scans of channel subscribers for the membership feed. A large space is scanned less often.",
    example: "30",
  }),
});
