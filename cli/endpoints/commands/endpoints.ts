/** `cotal endpoints` and `cotal describe`: list endpoints and show their commands and schemas. */
import { grantSpelling } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import type { Command } from "commander";
import type { SchemaClosure } from "../../../shared/endpoints/contract/schema/closure.ts";
import type { CommandDocument } from "../../../shared/endpoints/contract/schema/documents.ts";
import { endpointToken } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { argument } from "../../core/exit.ts";
import { adminCredentials } from "../../identity/identity.ts";
import { withClient } from "../../core/connection/operator.ts";
import { startIfOnStandby } from "../../core/connection/wait-for-space.ts";
import { type Invocation, handle } from "../../program.ts";
import { indented, oneLine, table } from "../../core/output/text.ts";
import { examples } from "../../core/output/help.ts";
import type { ListedEndpoint } from "../../../shared/endpoints/contract/registry.ts";

export function registerEndpoints(program: Command): void {
  handle(
    program
      .command("endpoints")
      .argument("[endpoint]", "list only this endpoint's instances")
      .description("List registered endpoint instances and their last reported state."),
    endpoints,
  );
}

export function registerDescribe(program: Command): void {
  handle(
    program
      .command("describe")
      .argument("<endpoint>", "endpoint name, such as provisioner or com.acme.deploy")
      .argument("[command]", "show this command's input and output as verified JSON Schemas")
      .description("Show an endpoint's commands.")
      .addHelpText("after", examples("describe delivery", "describe delivery roster")),
    describe,
  );
}

/** Returns `text`, or throws a usage error if it is not a valid endpoint name. */
export function endpointName(text: string): string {
  argument(() => endpointToken(text));
  return text;
}

async function endpoints({ options, out, target: getTarget }: Invocation<object>, name?: string): Promise<void> {
  const target = getTarget();
  const filter = name === undefined ? undefined : endpointName(name);
  const credentials = await adminCredentials(target, options, out, {});
  const instances = await withClient(target, credentials, (client) => client.endpoints.endpoints(filter));
  if (out.json) for (const entry of instances) out.item({ kind: "endpoint", ...entry });
  else if (instances.length === 0) out.item({ kind: "endpoints" }, "No endpoints are registered.");
  else
    out.item(
      { kind: "endpoints" },
      ...table([["endpoint", "last reported state", "epoch", "instance"], ...instances.map(row)]),
    );
}

function row({ endpoint, state, epoch, instanceId }: ListedEndpoint): string[] {
  return [endpoint, state ?? "unknown", epoch === undefined ? "-" : String(epoch), instanceId].map(oneLine);
}

async function describe(
  { options, out, target: getTarget }: Invocation<object>,
  name = "",
  command?: string,
): Promise<void> {
  const target = getTarget();
  const endpoint = endpointName(name);
  await startIfOnStandby(target, endpoint);
  const credentials = await adminCredentials(target, options, out, {});
  await withClient(target, credentials, async (client) => {
    if (command !== undefined) {
      const {
        command: document,
        input,
        output,
        by: responder,
        registrationRevision,
      } = await client.endpoints.resolve(endpoint, command);
      const [inputSchemas, outputSchemas] = [input, output].map(schemasOf);
      out.item(
        {
          kind: "command",
          endpoint,
          ...document,
          ...responder,
          registrationRevision,
          input: inputSchemas,
          output: outputSchemas,
        },
        `${endpoint} ${oneLine(document.name)}  ${summaryOf(document).map(oneLine).join(", ")}`,
        `input    ${schemaText(input)}`,
        `output   ${schemaText(output)}`,
      );
      return;
    }
    const { descriptor, by: responder } = await client.endpoints.describe(endpoint);
    const { commands, clusters, registrationRevision } = descriptor;
    const sorted = commands.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    out.item(
      { kind: "descriptor", ...descriptor, ...responder },
      `${endpoint}  instance ${responder.instanceId}  epoch ${responder.epoch}  registration ${registrationRevision}`,
      ...clusters.map(({ urn, revision }) => `  ${oneLine(urn)}, revision ${revision}`),
      ...table(sorted.map((entry) => [oneLine(entry.name), ...summaryOf(entry).map(oneLine)])),
    );
    if (commands.length === 0) out.note("No commands to show. An endpoint lists only those that you may call.");
    else out.note(`For a command's input and output, run: cotal describe ${endpoint} COMMAND`);
  });
}

/** Summarises a command's effect and requirements. */
function summaryOf({ effect, class: kind, modes, capability }: CommandDocument): string[] {
  return [
    effect === "read" ? "reads" : "writes",
    kind === "journal" ? "journaled (submitted, not called)" : "",
    modes === undefined ? "" : `needs --target (${modes.join(", ")})`,
    capability === undefined ? "" : `needs ${grantSpelling(capability)}`,
  ].filter((text) => text !== "");
}

/** The root schema, plus the schemas it references by digest. */
function schemasOf({ root, members }: SchemaClosure): object {
  const referenced = [...members].filter(([digest]) => digest !== root.digest);
  return {
    schema: root.value,
    ...(referenced.length === 0
      ? {}
      : { refersTo: Object.fromEntries(referenced.map(([digest, { value }]) => [digest, value])) }),
  };
}

function schemaText({ root }: SchemaClosure): string {
  return indented(JSON.stringify(root.value, undefined, 2), "output   ".length);
}
