/** Makes the programs that hide why a model has stopped report it. The scripts send the notification `MODEL_STOP`. */
import { pathToFileURL } from "node:url";
import { z } from "zod";
import { readScript } from "../../../core/scripts.ts";
import type { Environment, PresetContext } from "./preset.ts";

export const MODEL_STOP = "_cotal/model_stop";

/** Sent after each response of the model. `text` replaces what the program has streamed of that response. */
export const ModelStop = z.object({ sessionId: z.string(), stopReason: z.string(), text: z.string().optional() });
export type ModelStop = z.infer<typeof ModelStop>;

/** With any plugin, OpenCode's start waits for an installation from npm, which ours does not need. Offline, that takes minutes. */
const IMPATIENT_NPM: Environment = { npm_config_fetch_retries: "0", npm_config_fetch_timeout: "10000" };

/** Returns the script's URL. */
const install = ({ write }: PresetContext, name: string): string =>
  pathToFileURL(write(name, readScript(`shared/agents/programs/presets/scripts/${name}`))).href;

/** For Gemini CLI and Qwen Code. */
export const stopReportingEnvironment = (context: PresetContext): Environment => ({
  NODE_OPTIONS: `${context.env["NODE_OPTIONS"] ?? ""} --import=${install(context, "report-stops.mjs")}`.trim(),
});

/** For OpenCode. */
export function stopReportingPlugin(context: PresetContext): { readonly url: string; readonly env: Environment } {
  const added = Object.entries(IMPATIENT_NPM).filter(([name]) => !(name in context.env));
  const env = { ...Object.fromEntries(added), COTAL_START_VARIABLES: added.map(([name]) => name).join(",") };
  return { url: install(context, "opencode-plugin.mjs"), env };
}
