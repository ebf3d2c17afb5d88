/** Finds Serving services that cannot complete commands, or that will soon refuse them. */
import { isCode } from "../../shared/broker/errors.ts";
import { ServingCommand } from "../../shared/grants/serving-commands.ts";
import type { Finding } from "../../shared/protocol/api/provisioner-shapes.ts";
import { ErrorCode } from "../../shared/protocol/base/errors.ts";
import { type ServiceInfo, ServicesAnswer } from "../../shared/protocol/serving/contract.ts";
import type { CommandClient } from "../connection/operator.ts";
import { askServing } from "../serving/ask.ts";

const MAX_BACKLOG_MS = 30_000;
const STORAGE_WARNING_RATIO = 0.9;

export async function servingFindings(client: CommandClient): Promise<readonly Finding[]> {
  let services: readonly ServiceInfo[];
  try {
    ({ services } = await askServing(client, ServingCommand.Services, {}, ServicesAnswer));
  } catch (error) {
    // The gateway is optional, and an earlier version's operator credential cannot call it.
    if (isCode(error, ErrorCode.Unavailable) || isCode(error, ErrorCode.PermissionDenied)) return [];
    throw error;
  }
  const findings: Finding[] = [];
  const warn = (message: string, next: string): void =>
    void findings.push({ check: "serving", level: "warning", message, next });
  for (const { name, endpoint, retired, backlogMs, storedInputs, maxInputs } of services) {
    if (backlogMs > MAX_BACKLOG_MS)
      warn(`the service ${name} is not handling its inputs`, "read the serving gateway's log");
    if (retired) continue;
    if (storedInputs >= maxInputs * STORAGE_WARNING_RATIO) {
      warn(
        `the service ${name} has stored ${storedInputs} of at most ${maxInputs} inputs`,
        "raise COTAL_SERVING_MAX_INPUTS",
      );
    }
    if ((await client.endpoints.endpoints(endpoint)).length === 0) {
      warn(
        `the service ${name} is bound to ${endpoint}, which is not registered`,
        "start that endpoint, or retire the service",
      );
    }
  }
  return findings;
}
