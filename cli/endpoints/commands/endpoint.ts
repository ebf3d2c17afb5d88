/** `cotal endpoint assign`: the operator permanently assigns an endpoint name to an owner (§13.2). */
import type { Command } from "commander";
import { EndpointAssignAnswer } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { ownerOrLabel } from "../../../shared/local/sign-in/sign-in.ts";
import { type Invocation, handle } from "../../program.ts";
import { endpointName } from "./endpoints.ts";
import { registerPermit } from "./permit.ts";
import { examples } from "../../core/output/help.ts";
import { oneLine } from "../../core/output/text.ts";

type AssignOptions = { readonly owner: string; readonly claimReference?: string };

export function registerEndpoint(program: Command): void {
  const endpoint = program.command("endpoint").description("Assign endpoint names, and permit single calls.");
  handle<AssignOptions>(
    endpoint
      .command("assign")
      .description("Permanently assign an endpoint name to an owner, whose actors may then serve it.")
      .addHelpText("after", examples("endpoint assign com.acme.deploy --owner me"))
      .argument("<name>", "reverse-DNS name, such as com.acme.deploy")
      .requiredOption(
        "--owner <owner>",
        "an owner token; with sign-in also me, and without it the label used with cotal mint",
      )
      .option("--claim-reference <text>", "why the owner may use this name, such as a ticket; it cannot be changed"),
    assign,
  );
  registerPermit(endpoint);
}

async function assign({ options, out, target: getTarget }: Invocation<AssignOptions>, name = ""): Promise<void> {
  const target = getTarget();
  const { claimReference } = options;
  const args = { endpoint: endpointName(name), owner: await ownerOrLabel(target, options.owner), claimReference };
  const assigned = await withClient(target, operatorCredentials(target), (client) =>
    client.ask("endpoint-assign", args, EndpointAssignAnswer),
  );
  out.item({ kind: "assigned", ...assigned }, `Assigned ${assigned.endpoint} to ${args.owner}.`);
  if (assigned.claimReference !== undefined) out.note(`Claim reference: ${oneLine(assigned.claimReference)}`);
  out.note("To let an actor serve it, pass --capability serve to cotal mint or cotal actor grant.");
  out.note("With sign-in, its owner can instead approve it as a service: see cotal service --help.");
}
