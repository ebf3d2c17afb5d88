/** Asks a repository's manager which labels were added, and makes a delivery of each. The listener has no token. */
import { agentsOf } from "../../client/agents.ts";
import type { AddedLabel, LabelsAnswer, LabelsArgs } from "../../contract/labels.ts";
import { LABEL_UPDATE_MS } from "../../forge/label-events.ts";
import { isSameRepository } from "../../../shared/workflows/contract/repository-names.ts";
import { withTimeout } from "../../../shared/core/async/wait.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { isSameName } from "../../../shared/workflows/contract/forge-events.ts";
import { withSession } from "../../../cli/core/connection/session.ts";
import type { Target } from "../../../cli/core/connection/target.ts";
import { createOutput } from "../../../cli/core/output/output.ts";
import { actorCredentials } from "../../../cli/identity/actor-secret.ts";
import { type Delivery, type Refusal, readDelivery, type Received } from "../../../cli/webhooks/triggers/delivery.ts";
import { happenedAt } from "../../../cli/webhooks/triggers/issue-runs.ts";
import type { Trigger } from "../../../cli/webhooks/triggers/store.ts";

const READ_MS = 120_000;

export type LabelEvent = AddedLabel & Pick<LabelsAnswer, "repository">;
type Query = Pick<LabelsArgs, "since" | "issue"> & { readonly repository: string };

export function readLabelEvents(target: Target, { actor, labels = [] }: Trigger, query: Query): Promise<LabelEvent[]> {
  const credentials = actorCredentials(target, actor);
  return withSession({ target, credentials, out: createOutput(true), isLongRunning: false }, async (session) => {
    const agents = agentsOf(session);
    // An action would wait for a manager that is down.
    const { repositories } = await agents.repositories();
    if (!repositories.some(({ name }) => isSameRepository(name, query.repository)))
      throw notExecuted(ErrorCode.Unavailable, `no running manager serves ${query.repository}`);
    const tooSlow = (): Error => notExecuted(ErrorCode.DeadlineExceeded, "the manager did not answer in time");
    const events: LabelEvent[] = [];
    for (let from: number | undefined = 1; from !== undefined;) {
      const answer: LabelsAnswer = await withTimeout(agents.labels({ ...query, labels, from }), READ_MS, tooSlow);
      events.push(...answer.added.map((added) => ({ ...added, repository: answer.repository })));
      from = answer.next;
    }
    return events;
  });
}

/**
 * Applies the same rules as to a webhook, including that of the sender. `received` is the event's own webhook, if that
 * has arrived. The result has the same `id` and `digest` with and without it.
 */
export function deliveryOf(trigger: Trigger, event: LabelEvent, received?: Received): Delivery | Refusal {
  const { headers, body } = received ?? asWebhook(event);
  const delivery = readDelivery(trigger, headers, body, (read) => ({
    ...read,
    changes: { added_labels: [event.label] },
  }));
  if ("status" in delivery) return delivery;
  const id = `label-${event.repository.id}-${event.id}-${event.at}`;
  const hasUnreadText = mayHaveUnreadText(trigger, event, delivery);
  return { ...delivery, id, digest: digestHex(digestOf(id)), addedAt: event.at, hasUnreadText };
}

/** A label vouches for the text that the issue had then. Besides the repository's writers, its author can edit that. */
function mayHaveUnreadText({ senders }: Trigger, { mayBeEdited, issue, at }: LabelEvent, delivery: Delivery): boolean {
  const isAuthorListed = senders.some((login) => isSameName(login, issue.author));
  // A webhook has the text of its own time.
  const isTextOfThen = (happenedAt(delivery) ?? Infinity) <= at + LABEL_UPDATE_MS;
  return mayBeEdited === true && !isAuthorListed && !isTextOfThen;
}

/** Has the fields of GitHub's event `issues.labeled` that the forge's history provides. */
function asWebhook({ id, label, sender, issue, repository }: LabelEvent): Received {
  const payload = {
    action: "labeled",
    label: { name: label },
    issue: {
      number: issue.number,
      title: issue.title,
      body: issue.body,
      html_url: issue.url,
      state: "open",
      user: { login: issue.author },
      labels: issue.labels.map((name) => ({ name })),
    },
    repository: { id: repository.id, full_name: repository.fullName, html_url: repository.webUrl },
    sender: { login: sender.login, id: sender.id, full_name: sender.name, email: sender.email },
  };
  const headers = { "x-github-event": "issues", "x-github-delivery": String(id) };
  return { headers, body: Buffer.from(JSON.stringify(payload)) };
}
