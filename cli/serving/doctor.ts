/** Finds Serving services that cannot complete commands, or that will soon refuse them. */
import type { Finding } from "../../shared/spaces/contract/provisioner-shapes.ts";
import { ServicesAnswer } from "../../shared/serving/contract/commands.ts";
import type { CommandClient } from "../core/connection/operator.ts";
import { askServing } from "./ask.ts";

const MAX_BACKLOG_MS = 30_000;
const STORAGE_WARNING_RATIO = 0.9;

export async function servingFindings(client: CommandClient): Promise<readonly Finding[]> {
  const { services } = await askServing(client, "services", {}, ServicesAnswer);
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
