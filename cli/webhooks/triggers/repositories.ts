/**
 * Decides which repositories' events a trigger accepts. A webhook of an organisation sends those of all.
 *
 * Invariant: the list is stored, so an event is neither refused nor sent elsewhere because its manager is down.
 */
import { isSameRepository } from "../../../shared/workflows/contract/repository-names.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import type { Target } from "../../core/connection/target.ts";
import { application } from "../../extension.ts";
import { readStored } from "../files.ts";
import type { Delivery, Refusal } from "./delivery.ts";
import type { ForgeEvent } from "./issue.ts";
import { type Trigger, TriggerRepository, triggerPaths } from "./store.ts";

const MAX_NAME_LENGTH = 200;

/** Returns `undefined` for a task's trigger of an earlier release that has not been used since. */
export function storedRepositories(
  target: Target,
  { name, isTask, repositories }: Trigger,
): TriggerRepository[] | undefined {
  if (repositories !== undefined || !isTask) return repositories ?? [];
  return readStored(triggerPaths(target, name).repositories, TriggerRepository.array());
}

/** An empty list accepts every repository. A task's trigger of an earlier release gets its list at its first use. */
export async function repositoriesOf(target: Target, trigger: Trigger): Promise<TriggerRepository[]> {
  const stored = storedRepositories(target, trigger);
  if (stored !== undefined) return stored;
  const entries = (await (await application?.triggers())?.servedRepositories(target, trigger)) ?? [];
  writePrivate(triggerPaths(target, trigger.name).repositories, JSON.stringify(entries));
  return entries;
}

const siteOf = (url = ""): string | undefined => (URL.canParse(url) ? new URL(url).origin : undefined);

/**
 * The id decides where both have one, because it survives a rename, and tells the repository from one that has taken
 * its name or mirrors it. Small ids repeat between forges, so the name or the forge's own web address must agree too.
 */
export function isEventOf(entry: TriggerRepository, repository: ForgeEvent["repository"]): boolean {
  const { id, full_name: name = "", html_url: url } = repository ?? {};
  const hasName = isSameRepository(entry.name, name) || isSameRepository(entry.fullName ?? entry.name, name);
  if (id === undefined || entry.id === undefined) return hasName;
  return id === entry.id && (hasName || (siteOf(url) !== undefined && siteOf(url) === siteOf(entry.webUrl)));
}

/** Returns the trigger with the input for the event's repository, or else the refusal. */
export async function triggerForEvent(
  target: Target,
  trigger: Trigger,
  { forge }: Delivery,
): Promise<Trigger | Refusal> {
  if (forge === undefined) return trigger;
  const entries = await repositoriesOf(target, trigger);
  if (entries.length === 0) return trigger;
  const entry = entries.find((each) => isEventOf(each, forge.repository));
  if (entry !== undefined)
    return { ...trigger, start: { ...trigger.start, input: { ...trigger.start.input, ...entry.input } } };
  const name = forge.repository?.full_name;
  const message =
    name === undefined
      ? "the event names no repository"
      : entries.some((each) => isSameRepository(each.name, name))
        ? `${name} is another repository than the listed one of that name; if it replaces that one, set the trigger again`
        : `the repository ${keepStart(name, MAX_NAME_LENGTH, "…")} is not listed`;
  return { status: 422, result: "unlisted-repository", message };
}
