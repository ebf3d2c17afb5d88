/** Installs a broker for a command that is about to start one, if the machine has none. */
import { ensureBroker } from "../../launcher/broker/install.ts";
import type { Output } from "../core/output/output.ts";
import { oneLine } from "../core/output/text.ts";

/** Reports what it downloads on standard error, even with `--json`. */
export async function provideBroker(out: Output): Promise<void> {
  await ensureBroker(process.env, (message) => out.notice({ kind: "broker-download", message }, oneLine(message)));
}
