/** Plays the model of a model agent. It knows only what each prompt has. */
import { once } from "node:events";
import { type ModelCall, type Scripted, startModel } from "../../support/models/stand-in.ts";
import { type Ending, type Means, type Resume, handle } from "./behaviour.ts";
import type { Holder, Item, Model } from "./model.ts";

/** What continues a request when its peer has replied. Any holder's model can get that reply. */
const waiting = new WeakMap<Item, Resume>();

export const playModel = (model: Model, holder: Holder) => startModel((call) => respond(model, holder, call));

async function respond(
  model: Model,
  holder: Holder,
  { messages, question, results, signal }: ModelCall,
): Promise<Scripted> {
  const item = model.itemIn(question);
  const [result] = results;
  if (result !== undefined)
    return replyOf(waiting.get(item)({ state: result.includes("-child") ? "answered" : "failed", text: result }));

  let call: Scripted | undefined;
  const asked = messages.filter(({ role }) => role === "user").slice(0, -1);
  const means: Means = {
    conversation: asked.map(({ text }) => model.itemIn(text)),
    interrupted: once(signal, "abort").then(() => undefined),
    asksOnlyRoles: true,
    ask: async (_to, text, _tool, resume) => {
      waiting.set(item, resume);
      call = {
        calls: [[`ask_${model.roleName("peer")}`, { question: text, files: item.hasFile ? ["order.txt"] : [] }]],
      };
      return undefined;
    },
  };
  const ending = await handle(model, holder, question, means);
  return ending === undefined ? (call ?? "") : replyOf(ending);
}

function replyOf({ state, text }: Ending): Scripted {
  if (state === "needs-input") return { calls: [["ask_user", { question: text }]] };
  return state === "failed" ? { text, stop: "refusal" } : text;
}
