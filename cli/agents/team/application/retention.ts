/** Plans a team's `retention`, which sets the space's age limits for direct messages and finished work. */
import { LimitsAnswer, LimitsPreviewAnswer } from "../../../../shared/spaces/contract/provisioner-shapes.ts";
import { plural } from "../../../core/output/text.ts";
import { changeWorkLimits } from "../../../spaces/work-limits.ts";
import type { ApplicationContext } from "./context.ts";
import type { Step } from "./steps.ts";

const DAY_SECONDS = 86_400;

/** `days` is null for no limit. If it is undefined, the space keeps the limits that it has. */
export async function planRetention({ client }: ApplicationContext, days: number | null | undefined): Promise<Step[]> {
  if (days === undefined) return [];
  const seconds = days === null ? null : days * DAY_SECONDS;
  const [{ dm }, work] = [await client.ask("limits-show", {}, LimitsAnswer), await changeWorkLimits(client, {})];
  const age = days === null ? "no age limit" : `${days} days`;

  const planMessages = async (): Promise<Step> => {
    if (dm.maxAgeSeconds === seconds) return { type: "retention", name: "dm", action: "keep", detail: age };
    const args = { store: "dm", maxAgeSeconds: seconds } as const;
    const { messages, whole } = await client.ask("limits-preview", args, LimitsPreviewAnswer);
    const loss = `, which deletes ${whole ? "" : "at least "}${plural(messages, "direct message")}`;
    const apply = async (): Promise<void> => {
      await client.ask("limits-set", args, LimitsAnswer);
    };
    return { type: "retention", name: "dm", action: "update", detail: messages === 0 ? age : age + loss, apply };
  };
  const planWork = (): Step => {
    if (work.retentionSeconds === seconds) return { type: "retention", name: "work", action: "keep", detail: age };
    const detail = days === null ? age : `${age}, which deletes older finished work`;
    const apply = async (): Promise<void> => {
      await changeWorkLimits(client, { retentionSeconds: seconds });
    };
    return { type: "retention", name: "work", action: "update", detail, apply };
  };
  return [await planMessages(), planWork()];
}
