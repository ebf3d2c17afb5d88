/** The generators that `npm run generate` runs. */
import { generateConfiguration } from "./configuration.ts";
import type { Generator } from "./generated.ts";
import { generateProfiles } from "./profiles.ts";
import { generateCli } from "./cli.ts";
import { generateErrors } from "./errors.ts";
import { generateExchange } from "./exchange.ts";
import { generateMetrics } from "./metrics.ts";
import { generateProtocol } from "./protocol.ts";
import { generateSdk } from "./sdk.ts";
import { SCHEMA_FOLDER, generateSchemas } from "./schemas.ts";
import { generateServing } from "./serving.ts";
import { generateWorkflowErrors } from "./workflow-errors.ts";

export const GENERATORS: Readonly<Record<string, Generator>> = {
  schemas: { make: generateSchemas, folder: SCHEMA_FOLDER },
  profiles: { make: generateProfiles },
  configuration: { make: generateConfiguration },
  cli: { make: generateCli },
  errors: { make: generateErrors },
  exchange: { make: generateExchange },
  metrics: { make: generateMetrics },
  protocol: { make: generateProtocol },
  serving: { make: generateServing },
  workflowErrors: { make: generateWorkflowErrors },
  sdk: { make: generateSdk },
};
