/** Over ACP, OpenCode reports `end_turn` even if the model was cut off. This plugin sends that as a notification of its own. */
const STOPS = { length: "max_tokens", "content-filter": "refusal" };

export const ReportStops = async () => ({
  // These are only for OpenCode itself. npm ignores an empty one.
  "shell.env": async (_input, { env }) => {
    for (const name of process.env.COTAL_START_VARIABLES?.match(/\w+/g) ?? []) env[name] = "";
  },
  event: async ({ event: { type, properties } }) => {
    if (type !== "message.part.updated" || properties.part.type !== "step-finish") return;
    const { sessionID: sessionId, reason } = properties.part;
    const params = { sessionId, stopReason: STOPS[reason] ?? "end_turn" };
    process.stdout.write(`${JSON.stringify({ jsonrpc: "2.0", method: "_cotal/model_stop", params })}\n`);
  },
});
