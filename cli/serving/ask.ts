/** Calls the serving gateway's commands. This is a separate module, so that other CLI commands skip its schemas. */
import type { z } from "zod";
import { addBuiltinEndpoint } from "../../shared/endpoints/client/builtin-digests.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import { SERVING_CLUSTER, type ServingCommand } from "../../shared/serving/contract/commands.ts";
import type { CommandClient } from "../core/connection/operator.ts";

export function askServing<S extends z.ZodType>(
  client: CommandClient,
  command: ServingCommand,
  args: object,
  answer: S,
): Promise<z.infer<S>> {
  addBuiltinEndpoint(EndpointName.Serving, SERVING_CLUSTER);
  return client.askBuiltin(EndpointName.Serving, command, args, answer);
}
