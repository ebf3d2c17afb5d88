/** The options that state an actor's permissions. */
import type { Command } from "commander";
import { roleDurable } from "../../../shared/core/contract/names.ts";
import { CAPABILITY_WORDS } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { patternArgument } from "../../messaging/channel-names.ts";
import { argument, parseCommaList, collectList } from "../../core/exit.ts";
import type { Output } from "../../core/output/output.ts";

export type PermissionOptions = {
  readonly subscribe?: string[];
  readonly publish?: string[];
  readonly role?: string;
  readonly capability?: string[];
};
/** Help for `--capability`, shared with `cotal mint`. */
export const CAPABILITY_HELP =
  "capabilities, comma-separated or repeated: an endpoint (com.example.echo or com.example.echo:audit; append @all " +
  `to allow scatter) or one of ${CAPABILITY_WORDS.join(", ")}`;

export function addPermissionOptions(command: Command): Command {
  return command
    .option("--subscribe <channels>", "comma-separated channels it may read", parseCommaList)
    .option("--publish <channels>", "comma-separated channels it may post to", parseCommaList)
    .option("--role <role>", "role whose requests it handles")
    .option("--capability <names>", CAPABILITY_HELP, collectList);
}

export function parsePermissions(out: Output, { subscribe, publish, role, capability }: PermissionOptions) {
  const patterns = (list: readonly string[]): string[] => list.map((name) => patternArgument(out, name));
  // Building the consumer's name validates the role. An empty `--role` removes the role, and is returned as `null`.
  if (role !== undefined && role !== "") argument(() => roleDurable(role));
  return {
    ...(subscribe === undefined ? {} : { allowSubscribe: patterns(subscribe) }),
    ...(publish === undefined ? {} : { allowPublish: patterns(publish) }),
    ...(role === undefined ? {} : { role: role === "" ? null : role }),
    ...(capability === undefined ? {} : { capabilities: capability }),
  };
}
