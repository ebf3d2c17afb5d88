/** The files in the delivery service's key folder. */
import { KeyFile } from "./daemon-folder.ts";

export const DeliveryFile = {
  ...KeyFile,
  /** System-account credential that lists and closes connections. The trust program renews it. */
  Evictor: "evictor.creds",
  /** System-account credential that lists subscriptions, to find each channel's live subscribers. */
  Observer: "observer.creds",
} as const;
