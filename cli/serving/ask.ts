/** Calls the serving gateway's commands. This is a separate module, so that other CLI commands skip its schemas. */
import type { z } from "zod";
import { addBuiltinEndpoint } from "../../shared/client/rpc/builtin-digests.ts";
import type { ServingCommand } from "../../shared/grants/serving-commands.ts";
import { EndpointName } from "../../shared/protocol/endpoint/names.ts";
import { SERVING_CLUSTER } from "../../shared/protocol/serving/contract.ts";
import type { CommandClient } from "../connection/operator.ts";

export function askServing<S extends z.ZodType>(
  client: CommandClient,
  command: ServingCommand,
  args: object,
  answer: S,
): Promise<z.infer<S>> {
  addBuiltinEndpoint(EndpointName.Serving, SERVING_CLUSTER);
  return client.askBuiltin(EndpointName.Serving, command, args, answer);
}
