/** Applies a team file's channel settings, as `cotal channel set` would. */
import { isDeepStrictEqual } from "node:util";
import type { ChannelSettings } from "../../../shared/agents/files/team-channels.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { View } from "../../../shared/endpoints/contract/wire/views.ts";
import { ChannelSetAnswer } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { withClient } from "../../core/connection/operator.ts";
import type { CommonOptions, Target } from "../../core/connection/target.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";
import { adminCredentials } from "../../identity/identity.ts";

/** Changes only the settings that the file states. A user who may not configure channels gets a warning. */
export async function applyChannelSettings(
  target: Target,
  options: CommonOptions & { readonly dryRun?: boolean },
  out: Output,
  wanted: readonly ChannelSettings[],
): Promise<void> {
  if (wanted.length === 0) return;
  const applied = options.dryRun !== true;
  try {
    const credentials = await adminCredentials(target, options, out, { view: View.ChannelWriter });
    await withClient(target, credentials, async (client) => {
      const { channels } = await client.reads.channels();
      for (const { channel, config: change } of wanted) {
        const stored = channels.find((entry) => entry.channel === channel)?.config;
        if (isDeepStrictEqual({ ...stored, ...change }, { ...stored })) continue;
        if (applied) await client.ask("channel-set", { channel, change }, ChannelSetAnswer);
        const text = `${applied ? "Configured" : "Would configure"} #${channel}`;
        out.item({ kind: "team-channel", channel, config: change, applied }, text);
      }
    });
  } catch (thrown) {
    const { code, message: cause } = toCotalError(thrown);
    if (code !== ErrorCode.PermissionDenied) throw thrown;
    const message = `the channel settings in the team file are not applied: ${cause}`;
    const next = "ask the space's operator to run cotal channel set";
    out.notice({ kind: "warning", message, next }, `Warning: ${oneLine(message)}\n  next: ${next}`);
  }
}
