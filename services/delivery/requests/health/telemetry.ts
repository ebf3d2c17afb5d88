/** What the health monitor reports for the metrics. */
import type { Publication } from "../../../../shared/a2a/contract/publications.ts";
import type { SubjectHealth } from "../../../../shared/requests/contract/health.ts";
import type { OpenRequest } from "./history.ts";

export type HealthTelemetry = {
  /** Called for each role that an actor has. */
  readonly onRole: (role: string) => void;
  readonly onPublication: (publication: Publication) => void;
  readonly onAssessed: (subjects: readonly SubjectHealth[], open: readonly OpenRequest[]) => void;
};
