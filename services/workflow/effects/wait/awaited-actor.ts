/** A program names an agent, but posts have their sender's actor. The two can differ after the run has moved. */
import { substituteActor } from "../../../../shared/agents/contract/substitute-actor.ts";
import { NameRow, nameKey } from "../../../../shared/agents/rows.ts";
import { isObject } from "../../../../shared/core/contract/json.ts";
import { ledgerKey } from "../../../../shared/identity/rows/ledger.ts";
import type { WaitEvent } from "../../../../shared/workflows/language/types.ts";
import type { EffectContext } from "../effect.ts";

/** `event` names the sender by its actor. If that is a substitute, `agent` is the name that the program knows. */
type ResolvedEvent = { readonly event: WaitEvent; readonly agent?: string };

export async function resolveSender(run: EffectContext, event: WaitEvent): Promise<ResolvedEvent> {
  if (event.event === "idle") return { event };
  const agent = "agent" in event ? event.agent : event.from;
  if (agent === undefined) return { event };
  const actor = await findSubstitute(run, agent);
  if (actor === undefined) return { event };
  return { agent, event: "agent" in event ? { ...event, agent: actor } : { ...event, from: actor } };
}

async function findSubstitute({ host, admission, entries }: EffectContext, name: string): Promise<string | undefined> {
  const isSpawned = entries.some(
    ({ kind, external }) => kind === "spawn" && isObject(external) && external["name"] === name,
  );
  if (!isSpawned) return undefined;
  const { records } = host.store;
  const { owner } = admission.identity;
  const row = await records.read(nameKey(owner, name), NameRow);
  const actor = row && substituteActor(row.value);
  if (actor === undefined) return undefined;
  return (await records.get(ledgerKey.head({ owner, actor }))) === undefined ? undefined : actor;
}
