/** Prints actors' grants, and what remains of a reduction. */
import { dotForm } from "../../../shared/core/contract/principals.ts";
import type { NarrowingProgress, PublicActor } from "../../../shared/identity/contract/shapes.ts";
import type { Item, Output } from "../../core/output/output.ts";
import { oneLine, tableWithHeader } from "../../core/output/text.ts";
import { type PeerLabels, peerLabels } from "../../messaging/format-peers.ts";

/** Prints the owner token only if the user typed one in `who`. */
export function printActor(out: Output, kind: string, grant: PublicActor, who: string): void {
  const { label } = peerLabels([], who === grant.actor ? grant.owner : undefined);
  out.item(toJson(kind, grant), ...actorTable([grant], label));
}

export function toJson(kind: string, grant: PublicActor): Item {
  const { owner, actor, name, state, lifecycleUid, allowSubscribe, allowPublish, role, capabilities, parent } = grant;
  const item = { kind, principal: `${owner}.${actor}`, name, state, uid: lifecycleUid, actorKind: grant.kind };
  const permissions = { allowSubscribe, allowPublish, capabilities, ...(role === undefined ? {} : { role }) };
  const { inheritedCapabilities, secretExpiresAt } = grant;
  return {
    ...item,
    ...permissions,
    inheritedCapabilities,
    secretExpiresAt,
    ...(parent === undefined ? {} : { parent: dotForm(parent) }),
  };
}

function stateText({ state, secretExpiresAt }: PublicActor): string {
  if (state !== "active" || secretExpiresAt === undefined) return state;
  const verb = secretExpiresAt <= Date.now() ? "expired" : "expires";
  return `${state} (secret ${verb} ${new Date(secretExpiresAt).toISOString()})`;
}

export function actorTable(actors: readonly PublicActor[], label: PeerLabels["label"]): string[] {
  const cell = (values: readonly string[]): string => oneLine(values.join(", ")) || "-";
  return tableWithHeader(
    ["actor", "state", "reads", "posts to", "role", "capabilities"],
    actors.map((grant) => [
      label({ id: dotForm(grant), name: grant.name }),
      stateText(grant),
      cell(grant.allowSubscribe),
      cell(grant.allowPublish),
      grant.role ?? "-",
      cell([...grant.capabilities, ...(grant.inheritedCapabilities ?? []).map((name) => `${name} (inherited)`)]),
    ]),
  );
}

/** Warns if copies of posts in the inbox or open connections still reflect the permissions that were just removed. */
export function warnIncompleteNarrowing(out: Output, narrowing: NarrowingProgress | undefined): void {
  if (narrowing === undefined) return;
  const { copies, connections } = narrowing;
  if (copies === "pending") warnPendingCopies(out);
  if (connections === "ended") return;
  const text = "Existing connections keep the old permissions until they renew their sign-in, within 15 minutes.";
  out.notice({ kind: "notice", about: "connections", state: connections }, text);
}

export function warnPendingCopies(out: Output): void {
  const text =
    "Its inbox may still hold messages it can no longer read. The delivery service removes them once it is available.";
  out.notice({ kind: "notice", about: "copies", state: "pending" }, text);
}
