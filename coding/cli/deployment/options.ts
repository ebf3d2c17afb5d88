/** The options of `deploy/setup`, and the parsers that they share with its questions. */
import { Command } from "commander";
import { PROGRAMS } from "../../../shared/agents/programs/programs.ts";
import { replayWindowMs } from "../../../shared/messaging/contract/channel-config.ts";
import { parseBudget } from "../../../shared/workflows/contract/budget.ts";
import { UsageError, argument, parseCommaList } from "../../../cli/core/exit.ts";

export const DEFAULTS = {
  coder: "claude",
  reviewer: "codex",
  label: "agent",
  budget: "10usd, 20M tokens, 2h",
  retention: "90d",
};

/** A value for one repository, or without `repository` for all. */
export type Scoped = { readonly repository: string | undefined; readonly value: string };

export type SetupOptions = {
  readonly forge?: string;
  readonly host?: string;
  readonly repository?: string[];
  readonly removeRepository?: string[];
  readonly member?: string[];
  readonly tokenFile?: Scoped[];
  readonly adminTokenFile?: string;
  readonly caFile?: string;
  readonly coder?: Scoped[];
  readonly reviewer?: Scoped[];
  readonly test?: Scoped[];
  readonly baseImage?: Scoped[];
  readonly packages?: Scoped[];
  readonly branch?: Scoped[];
  readonly label?: string;
  readonly budget?: string;
  readonly retention?: string;
  readonly webhookUrl?: string;
  readonly review?: boolean;
  readonly reviewWebhookUrl?: string;
  readonly consoleUrl?: string;
  readonly notifyUrlFile?: string;
  readonly alertUrlFile?: string;
};

type Parser = (text: string) => string;

/** Such as `acme/shop`. */
const REPOSITORY_NAME = /^\w[\w.-]*\/[\w.-]*\w[\w.-]*$/;
/** Such as `acme/shop=npm test`. */
const SCOPED_VALUE = /^([\w.-]+\/[\w.-]+)=(.*)$/s;
/** Such as `alice`. */
const LOGIN = /^[\w.-]{1,64}$/;
/** A name or an IPv4 address, such as `cotal.example.com`. */
const PRESETS = [...Object.keys(PROGRAMS), "scripted"];
const HOST = /^[A-Za-z0-9][A-Za-z0-9.-]*$/;
/** Such as `python:3.15-bookworm`, or nothing. */
const IMAGE = /^(?:\w[\w./:@-]*)?$/;
/** Such as `python3 g++`, or nothing. */
const PACKAGES = /^(?:[a-z0-9][\w.+:=~-]* *)*$/;
/** Such as `release/2`, or nothing. */
const BRANCH = /^(?:\w[\w./+-]*)?$/;
/** Such as `good first task`. A trigger would split it at a comma. */
const LABEL = /^[^\s,][^,\p{Cc}]{0,49}$/u;
const YES_OR_NO = /^(?:y|yes|n|no)$/i;
/** Printable ASCII without spaces. */
const SECRET = /^[!-~]{1,4096}$/;
/** Such as `https://git.example.com/gitea`. */
const PUBLIC_URL = /^https?:\/\/[^\s@?#$'\\]+$/;

function matching(pattern: RegExp, what: string, example: string): Parser {
  return (text) => {
    if (pattern.test(text)) return text;
    throw new UsageError(`${JSON.stringify(text)} is not ${what}`, { next: `write it like ${example}` });
  };
}

function listOf(parse: Parser): (text: string) => string[] {
  return (text) => {
    const entries = parseCommaList(text);
    return entries.length === 0 ? [parse(text)] : entries.map(parse);
  };
}

/** The error does not repeat the text, which could have a password. */
function publicUrl(example: string): Parser {
  return (text) => {
    if (PUBLIC_URL.test(text) && URL.canParse(text)) return new URL(text).href.replace(/\/+$/, "");
    throw new UsageError("expected a URL without a user, password or query", { next: `write it like ${example}` });
  };
}

export const parse = {
  forge: publicUrl("https://git.example.com"),
  webhookUrl: publicUrl("https://hooks.example.com/do"),
  reviewUrl: publicUrl("https://hooks.example.com/review"),
  yesOrNo: (text: string): boolean => /^y/i.test(matching(YES_OR_NO, "yes or no", "yes")(text)),
  host: matching(HOST, "a host name or an IPv4 address", "agents.example.com"),
  repositories: listOf((text) => matching(REPOSITORY_NAME, "a repository", "acme/shop")(text.replace(/\.git$/, ""))),
  members: listOf(matching(LOGIN, "a user name", "alice,bob")),
  baseImage: matching(IMAGE, "the name of an image", "python:3.15-bookworm"),
  packages: (text: string) =>
    matching(PACKAGES, "a list of packages", '"python3 make"')(text.replaceAll(",", " ").trim()),
  branch: matching(BRANCH, "a branch", "main"),
  label: matching(LABEL, "one label", "agent"),
  test: matching(/\S/, "a command", '"npm test"'),
  consoleUrl: (text: string): string => {
    if (text === "") return text;
    const url = publicUrl("https://console.example.com")(text);
    if (url.startsWith("https:") && url === new URL(url).origin) return url;
    throw new UsageError("the console needs an HTTPS origin", { next: "write it like https://console.example.com" });
  },
  agent: (text: string): string => {
    if (PRESETS.includes(text)) return text;
    throw new UsageError(`${JSON.stringify(text)} is not an agent`, { next: `use one of ${PRESETS.join(", ")}` });
  },
  budget: (text: string): string => {
    argument(() => parseBudget(text));
    return text;
  },
  retention: (text: string): string => {
    if (text !== "none") argument(() => replayWindowMs(text));
    return text;
  },
  secret: (text: string): string => {
    if (SECRET.test(text)) return text;
    throw new UsageError("a token or key must be one word", { next: "give it without any other text" });
  },
  secretUrl: (text: string): string => {
    if (text === "" || (/^https?:\/\/\S+$/.test(text) && URL.canParse(text))) return text;
    throw new UsageError("expected one http or https URL", { next: "give it without any other text" });
  },
};

const repeated =
  (parseList: (text: string) => string[]) =>
  (text: string, earlier: readonly string[] = []): string[] => [...earlier, ...parseList(text)];

const scoped =
  (parseValue: Parser = String) =>
  (text: string, earlier: readonly Scoped[] = []): Scoped[] => {
    const [, repository, value = text] = SCOPED_VALUE.exec(text) ?? [];
    return [...earlier, { repository, value: parseValue(value) }];
  };

const NOTES = `
An option marked * applies to every repository, or to one if you write it like
--test acme/shop="npm test". Files must be in this checkout. Set-up remembers
its answers, so to change one, run it again with only that option.`;

export function parseOptions(args: readonly string[]): SetupOptions {
  return new Command("deploy/setup")
    .description("Set up a team's deployment, or change it. On a terminal, it asks for what is missing.")
    .option("--forge <url>", "the address of Gitea or GitHub", parse.forge)
    .option("--host <name>", "the name by which people reach this machine", parse.host)
    .option("--repository <names>", "repositories to add, such as acme/shop,acme/billing", repeated(parse.repositories))
    .option("--remove-repository <names>", "repositories to stop serving", repeated(parse.repositories))
    .option("--member <logins>", "everyone who may start and approve tasks", repeated(parse.members))
    .option("--token-file <file>", "* the access token of Cotal's account", scoped())
    .option("--admin-token-file <file>", "the access token of the repositories' admin, which is not stored")
    .option("--ca-file <file>", "the forge's private certificate authority")
    .option(
      "--coder <agent>",
      `* the coder's program: ${PRESETS.join(", ")} (default: ${DEFAULTS.coder})`,
      scoped(parse.agent),
    )
    .option("--reviewer <agent>", `* the reviewer's program (default: ${DEFAULTS.reviewer})`, scoped(parse.agent))
    .option("--test <command>", "* the shell command that runs the tests", scoped(parse.test))
    .option("--base-image <image>", "* an image with the project's toolchain", scoped(parse.baseImage))
    .option("--packages <names>", "* Debian packages to add to it", scoped(parse.packages))
    .option("--branch <name>", "* the branch to work on, if not the default one", scoped(parse.branch))
    .option("--label <name>", `the label that starts a task (default: ${DEFAULTS.label})`, parse.label)
    .option("--budget <limits>", `the budget of each task (default: "${DEFAULTS.budget}")`, parse.budget)
    .option(
      "--retention <time>",
      `how long to keep finished tasks, or none (default: ${DEFAULTS.retention})`,
      parse.retention,
    )
    .option("--webhook-url <url>", "where the forge reaches /do on this machine's port 7780", parse.webhookUrl)
    .option("--review", "also review the members' pull requests, with a comment and a commit status")
    .option("--no-review", "stop reviewing them")
    .option("--review-webhook-url <url>", "where the forge reaches /review (default: beside /do)", parse.reviewUrl)
    .option("--console-url <url>", "the HTTPS proxy in front of the web console", parse.consoleUrl)
    .option("--notify-url-file <file>", "a chat's webhook URL, for notifications")
    .option("--alert-url-file <file>", "a URL for Alertmanager's webhook, or Slack's")
    .addHelpText("after", NOTES)
    .exitOverride()
    .parse(args, { from: "user" })
    .opts<SetupOptions>();
}
