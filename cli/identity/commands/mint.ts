/** `cotal mint`: creates or renews a credentials file. The private key is generated locally and never sent. */
import { readFileSync, realpathSync } from "node:fs";
import { resolve } from "node:path";
import { type Command, Option } from "commander";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { principal, checkName } from "../../../shared/core/contract/principals.ts";
import { roleDurable } from "../../../shared/core/contract/names.ts";
import { grantedCapabilities } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { readCredsFile } from "../../../shared/identity/keys/creds.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { patternArgument } from "../../messaging/channel-names.ts";
import { UsageError, argument, parseCommaList, collectList } from "../../core/exit.ts";
import { adminCredentials } from "../identity.ts";
import { DEFAULT_CHANNELS, mintInto, renewInto } from "../minting.ts";
import { withClient } from "../../core/connection/operator.ts";
import { type Invocation, handle } from "../../program.ts";
import { isUserSpace } from "../../../shared/local/sign-in/sign-in.ts";
import { table } from "../../core/output/text.ts";
import { CAPABILITY_HELP } from "../actors/permissions.ts";
import { examples } from "../../core/output/help.ts";

const PROFILES = ["agent", "observer", "admin"] as const;
type Profile = (typeof PROFILES)[number];
const PROFILE_HELP =
  "an observer reads all channels and sees their members; an admin also reads direct messages; neither can post";

type MintOptions = {
  readonly owner?: string;
  readonly actor?: string;
  readonly profile: Profile;
  readonly name?: string;
  readonly subscribe?: string[];
  readonly publish?: string[];
  readonly role?: string;
  readonly capability?: string[];
  readonly out?: string;
  readonly renew?: string;
};

export function registerMint(program: Command): void {
  const command = program
    .command("mint")
    .description("Create or renew a credentials file in a space that uses --auth static.")
    .addHelpText(
      "after",
      examples(
        "mint --owner acme --actor scout --subscribe 'general,team.>' --out scout.creds",
        "mint --owner acme --actor watcher --profile observer",
        "mint --renew scout.creds",
      ),
    )
    .option("--owner <owner>", "owner label, such as acme, or an owner token (required for a new file)")
    .option("--actor <actor>", "actor name, unique within the owner: letters, digits and _ (required for a new file)")
    .addOption(new Option("--profile <profile>", PROFILE_HELP).choices(PROFILES).default("agent"))
    .option("--name <name>", "display name (default: the actor)")
    .option("--subscribe <channels>", "comma-separated channels it may read (default: general)", parseCommaList)
    .option(
      "--publish <channels>",
      "comma-separated channels it may post to (default: those it may read)",
      parseCommaList,
    )
    .option("--role <role>", "role whose requests it handles")
    .option("--capability <names>", CAPABILITY_HELP, collectList)
    .option("--out <file>", "file to write (default: in the state directory)")
    .addOption(
      new Option("--renew <file>", "extend a file that is still valid; it keeps its key and permissions").conflicts([
        "owner",
        "actor",
        "profile",
        "name",
        "out",
        ...AGENT_OPTIONS,
      ]),
    );
  handle<MintOptions>(command, (invocation) => {
    const file = invocation.options.renew;
    return file === undefined ? mint(invocation) : renew(invocation, file);
  });
}

/** A space with sign-in refuses minting, because a long-lived credential would bypass the sign-in. */
function signInSpaceError(space: string): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `cannot mint credentials for space ${space}: it uses sign-in`, {
    outcome: Outcome.NotExecuted,
    next: "use --as NAME to act as an actor, and cotal actor grant NAME to set its permissions",
  });
}

async function mint({ options, out, target: getTarget }: Invocation<MintOptions>): Promise<void> {
  const { owner, actor: actorName } = options;
  if (owner === undefined || actorName === undefined) {
    throw new UsageError(
      `required option ${owner === undefined ? "'--owner <owner>'" : "'--actor <actor>'"} not specified`,
      {
        next: "see cotal mint --help",
      },
    );
  }
  const target = getTarget();
  if (isUserSpace(target)) throw signInSpaceError(target.space);
  // The owner is a placeholder: this call only validates the actor name.
  const { actor } = argument(() => principal("local", actorName));
  const subscribe = (options.subscribe ?? DEFAULT_CHANNELS).map((name) => patternArgument(out, name));
  const publish = (options.publish ?? subscribe).map((name) => patternArgument(out, name));
  const name = argument(() => checkName(options.name ?? actor));
  const { role } = options;
  if (role !== undefined) argument(() => roleDurable(role));
  const capabilities = argument(() => grantedCapabilities(options.capability ?? []));
  const capabilityField = capabilities.length === 0 ? {} : { capabilities };
  const { profile } = options;
  const agentOption = AGENT_OPTIONS.find((option) => options[option] !== undefined);
  if (profile !== "agent" && agentOption !== undefined) {
    throw new UsageError(`--${agentOption} does not apply to the ${profile} profile`, {
      next: "remove the option, or use --profile agent",
    });
  }
  const permissions = {
    allowSubscribe: subscribe,
    allowPublish: publish,
    ...(role === undefined ? {} : { role }),
    ...capabilityField,
  };
  const file =
    options.out === undefined ? trustPaths(target.state).agentCreds(target.space, actor) : resolve(options.out);
  const minted = await withClient(target, await adminCredentials(target, options, out), (client) =>
    mintInto(client, target, file, {
      profile,
      owner,
      actor,
      name,
      ...(profile === "agent" ? permissions : {}),
    }),
  );
  const item = {
    kind: "minted",
    ...minted,
    name,
    ...(profile === "agent"
      ? { subscribe, publish, ...(role === undefined ? {} : { role }), ...capabilityField }
      : { profile }),
  };
  out.item(
    item,
    ...table([
      ["principal", minted.principal],
      ["uid", minted.uid],
      ...(profile === "agent"
        ? [
            ["reads", formatChannels(subscribe)],
            ["posts to", formatChannels(publish)],
          ]
        : [["profile", profile]]),
      ...(role === undefined ? [] : [["role", role]]),
      ...(capabilities.length === 0 ? [] : [["capabilities", capabilities.join(", ")]]),
      ["expires", new Date(minted.expires * 1000).toISOString()],
      ["file", minted.file],
    ]),
  );
}

async function renew({ options, out, target: getTarget }: Invocation<MintOptions>, path: string): Promise<void> {
  const { view } = readCredsFile(path);
  const target = { ...getTarget(), ...(options.space === undefined && { space: view.space }) };
  if (isUserSpace(target)) throw signInSpaceError(target.space);
  if (view.space !== target.space) {
    throw new UsageError(`${path} is for space ${view.space}, but --space is ${target.space}`, {
      next: "omit --space",
    });
  }
  if (!PROFILES.some((profile) => profile === view.profile)) {
    throw new UsageError(`${path} has the profile ${view.profile}`, { next: "name a file that cotal mint created" });
  }
  const file = realpathSync(path);
  const text = readFileSync(file, "utf8");
  // The new permissions are copied from the file, so have the broker verify it first.
  await withClient(target, { kind: "static", text }, () => Promise.resolve());
  const renewed = await withClient(target, await adminCredentials(target, options, out), (client) =>
    renewInto(client, target, file, text),
  );
  const expiry = new Date(renewed.expires * 1000).toISOString();
  out.item({ kind: "renewed", ...renewed }, `Renewed ${renewed.principal} in ${file} until ${expiry}.`);
}

const AGENT_OPTIONS = ["subscribe", "publish", "role", "capability"] as const;

const formatChannels = (channels: readonly string[]): string =>
  channels.length === 0 ? "nothing" : channels.join(", ");
