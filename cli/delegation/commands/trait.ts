/** `cotal trait`: lists, signs and releases the guards and prices of an endpoint's commands. */
import type { Command } from "commander";
import { type Traits, traitsOf } from "../../../shared/delegation/client/traits.ts";
import { readTextFile } from "../../../shared/core/text-file.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { TraitStatus } from "../../../shared/delegation/contract/traits.ts";
import { keyFromSeed } from "../../../shared/core/keys/keys.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { examples } from "../../core/output/help.ts";
import { oneLine, tableWithHeader } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";
import { endpointName } from "../../endpoints/commands/endpoints.ts";

type SignOptions = { readonly key: string; readonly trait?: string };

export function registerTrait(program: Command): void {
  const group = program
    .command("trait")
    .description("Sign the guards and prices that an endpoint declares. Its commands do not run until you do.")
    .addHelpText("after", examples("trait list com.acme.deploy", "trait sign com.acme.deploy --key traits.key"));
  handle(group.command("list <endpoint>").description("List an endpoint's guards and prices."), list);
  const add = (action: "sign" | "release", usage: string, description: string): void => {
    const command = group
      .command(`${action} ${usage}`)
      .description(description)
      .requiredOption("--key <file>", "private key of an anchor with the role traits")
      .option("--trait <urn>", "only ai.cotal.guarded or ai.cotal.priced");
    handle<SignOptions>(command, (invocation, endpoint, name) => sign(invocation, action, endpoint, name));
  };
  add("sign", "<endpoint> [command]", "Sign the traits in the endpoint's latest contract.");
  add("release", "<endpoint> <command>", "Let the endpoint remove or change a command's traits.");
}

function withTraits<T>({ target: getTarget }: Invocation<object>, run: (traits: Traits) => Promise<T>): Promise<T> {
  const target = getTarget();
  return withClient(target, operatorCredentials(target), ({ call }) => run(traitsOf({ call, me: target })));
}

const valueText = ({ value }: TraitStatus): string => oneLine(JSON.stringify(value));

async function list(invocation: Invocation<object>, endpoint = ""): Promise<void> {
  const { out } = invocation;
  const found = await withTraits(invocation, (traits) => traits.list(endpointName(endpoint)));
  for (const trait of found) out.item({ kind: "trait", ...trait });
  const rows = found.map((trait) => [
    trait.command,
    trait.traitUrn,
    valueText(trait),
    `${trait.problem ?? "signed"}${trait.released ? ", released" : ""}`,
  ]);
  if (rows.length === 0) out.note(`${endpoint} has no guarded or priced commands.`);
  else out.lines(...tableWithHeader(["COMMAND", "TRAIT", "VALUE", "STATE"], rows));
}

function sign(invocation: Invocation<SignOptions>, action: "sign" | "release", endpoint = "", name?: string) {
  const { options, out } = invocation;
  const key = keyFromSeed(readTextFile(options.key));
  return withTraits(invocation, async (traits) => {
    const chosen = (await traits.list(endpointName(endpoint))).filter(
      ({ command, traitUrn }) => command === (name ?? command) && traitUrn === (options.trait ?? traitUrn),
    );
    if (chosen.length === 0) {
      throw notExecuted(ErrorCode.NotFound, `${endpoint} has no such trait`, `see cotal trait list ${endpoint}`);
    }
    for (const trait of chosen) {
      await traits[action](trait, key);
      const { command, traitUrn, value } = trait;
      const released = action === "release";
      out.item(
        { kind: "trait", endpoint, command, traitUrn, value, released },
        `${released ? "Released" : "Signed"} ${traitUrn} of ${command}: ${valueText(trait)}`,
      );
    }
  });
}
