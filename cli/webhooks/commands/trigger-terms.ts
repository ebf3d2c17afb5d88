/** The options that every kind of trigger has: which events it accepts, from whom, and how often. */
import { Command, Option } from "commander";
import { repositoryName } from "../../../shared/workflows/contract/repository-names.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { OPEN_OWNER, principal } from "../../../shared/core/contract/principals.ts";
import { UsageError, argument, collectList, wholeNumber } from "../../core/exit.ts";
import { OWN_ACTOR } from "../../../shared/local/sign-in/sign-in.ts";
import type { Scheme } from "../signatures.ts";
import { EVENT_TYPE, LOGIN } from "../triggers/delivery.ts";
import { ANY_SENDER, Trigger } from "../triggers/store.ts";

export type TriggerOptions = {
  readonly name?: string;
  readonly scheme: Scheme;
  readonly event?: string[];
  readonly label?: string[];
  readonly sender?: string[];
  readonly anySender?: boolean;
  readonly repository?: string[];
  readonly secretFile?: string;
  readonly actor: string;
  readonly rate: number;
};
type Terms = Omit<Trigger, "start" | "isTask">;

const DEFAULT_RUNS_PER_HOUR = 20;

export function withTerms(command: Command, defaultName: string, omitted: readonly string[] = []): Command {
  const all = new Command()
    .option(
      "--event <types>",
      "the events to accept, comma-separated, such as issues.opened (default: issues.labeled with --label, and all with --scheme standard)",
      collectList,
    )
    .option("--label <names>", "accept only issues with one of these labels, comma-separated", collectList)
    .option("--sender <logins>", "the GitHub or Gitea users whose events to accept, comma-separated", collectList)
    .option(
      "--repository <names>",
      "the repositories whose events to accept, comma-separated, such as acme/shop (default for a task: those that the space serves)",
      collectList,
    )
    .option("--name <name>", `name of the trigger, and its path (default: ${defaultName})`)
    .addOption(
      new Option("--scheme <scheme>", "how deliveries are signed: by GitHub or Gitea, or as in Standard Webhooks")
        .choices(Trigger.shape.scheme.options)
        .default("github"),
    )
    .option("--secret-file <file>", "a file with the secret, or - for standard input (default: keep or generate one)")
    .option("--actor <actor>", "the actor of yours that starts the runs", "trigger")
    .option("--rate <n>", "maximum runs per hour", wholeNumber("--rate", 1, 1000), DEFAULT_RUNS_PER_HOUR);
  for (const option of all.options) if (!omitted.includes(option.long ?? "")) command.addOption(option);
  return command;
}

export function termsOf(options: TriggerOptions, defaultName: string): Terms {
  const { name = defaultName, scheme, label: labels, sender: senders = [], actor, rate: runsPerHour } = options;
  if (!ID_TOKEN.test(name)) throw new UsageError("--name must be 1 to 64 letters, digits, underscores or hyphens");
  if (labels !== undefined && (labels.length === 0 || scheme !== "github")) {
    throw new UsageError("--label takes the labels of issues on GitHub or Gitea", {
      next: "name one, and omit --scheme",
    });
  }
  const { event: events = labels === undefined ? [] : ["issues.labeled"] } = options;
  const acceptsAll = scheme === "standard" && options.event === undefined;
  if ((events.length === 0 && !acceptsAll) || !events.every((event) => EVENT_TYPE.test(event))) {
    throw new UsageError("--event must list the types of events", { next: "write it like issues.opened, or issues" });
  }
  const isForAll = options.anySender === true;
  if (scheme === "github" && !isForAll && (senders.length === 0 || !senders.every((login) => LOGIN.test(login)))) {
    throw new UsageError("--sender must list the GitHub users who may start runs", { next: "write it like alice,bob" });
  }
  if (scheme === "standard" && senders.length > 0) {
    throw new UsageError("--sender is only for GitHub", { next: "give each sender its own trigger and secret" });
  }
  if (argument(() => principal(OPEN_OWNER, actor)).actor === OWN_ACTOR) {
    throw new UsageError("a trigger needs an actor of its own", { next: "omit --actor" });
  }
  const repositories = options.repository?.map((each) => ({ name: repositoryName(each) }));
  if (repositories?.length === 0 || repositories?.some((each) => !each.name.includes("/")) === true)
    throw new UsageError("--repository must list repositories with their owners", { next: "write it like acme/shop" });
  return { name, scheme, events, labels, senders: isForAll ? [ANY_SENDER] : senders, repositories, actor, runsPerHour };
}
