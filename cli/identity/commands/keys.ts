/** `cotal keys`: rotates a space's or the broker's keys in two steps. Old and new keys are both valid in between. */
import type { Command } from "commander";
import { z } from "zod";
import { runningStack } from "../../../shared/local/stack-record.ts";
import { TrustCommand, runTrust } from "../../../launcher/processes/trust-program.ts";
import { assertSpaceExists } from "../../core/connection/operator.ts";
import { type Invocation, handle } from "../../program.ts";
import { withConnectAdvice } from "../../core/connection/connect.ts";
import { isUserSpace } from "../../../shared/local/sign-in/sign-in.ts";
import { plural } from "../../core/output/text.ts";
import { warnOfLateDeliveries } from "../late-deliveries.ts";

export function registerKeys(program: Command): void {
  const keys = program
    .command("keys")
    .description(
      "Rotate a space's account signing keys, callout encryption key and bearer signing key. " +
        "With --broker, rotate the operator and system-account keys, which all its spaces share.",
    );
  const step = (name: string, description: string): Command =>
    keys.command(name).description(description).option("--broker", "the broker's keys instead of the space's");
  handle(step("rotate", "Generate new keys. Existing credentials stay valid."), rotate);
  handle(step("finish", "Finish a rotation. Credentials signed with the old keys stop working."), finish);
}

type KeyOptions = { readonly broker?: boolean };

const RESTART_HINT = "restart the space (cotal down, then cotal up)";

/** `keys` counts signing keys added or withdrawn. `switched` counts the callout and bearer keys that were replaced. */
const TrustResult = z.looseObject({ keys: z.number(), switched: z.number().default(0) });

async function rotate(invocation: Invocation<KeyOptions>): Promise<void> {
  if (invocation.options.broker === true) return rotateBroker(invocation);
  const { target, count } = await runKeyCommand(invocation, TrustCommand.Rotate);
  const { out } = invocation;
  const { space } = target;
  out.item({ kind: "rotated", space, keys: count }, `Generated ${plural(count, "signing key")} for ${space}.`);
  const restart =
    runningStack(target.state) === undefined ? "restart each of the space's services in turn" : RESTART_HINT;
  out.note(
    `Next, ${restart}${isUserSpace(target) ? "" : " and mint every credential again"}. Then run cotal keys finish.`,
  );
  out.note(
    "That disconnects clients that have not renewed their login. Unless a key was stolen, wait 15 minutes first.",
  );
}

async function finish(invocation: Invocation<KeyOptions>): Promise<void> {
  if (invocation.options.broker === true) return finishBroker(invocation);
  const { target, count, switched } = await runKeyCommand(invocation, TrustCommand.FinishRotation);
  const { space } = target;
  const text =
    count === 0 ? `No key rotation is in progress for ${space}.` : `Revoked ${plural(count, "old signing key")}.`;
  invocation.out.item({ kind: "rotation-finished", space, keys: count, switched }, text);
  if (switched > 0) {
    const restart = runningStack(target.state) === undefined ? "restart the auth service" : RESTART_HINT;
    invocation.out.note(
      `Now ${restart} once more. Until then, the auth service still signs and accepts bearers with the old key.`,
    );
  }
}

const brokerRestartHint = (state: string): string =>
  runningStack(state) === undefined ? "restart the broker as docs/operate/rotate.md describes" : RESTART_HINT;

async function rotateBroker({ target, out }: Invocation<object>): Promise<void> {
  const { state } = target();
  const { keys } = TrustResult.parse(await runTrust(TrustCommand.RotateBroker, { state }));
  out.item({ kind: "broker-rotated", keys }, "Generated a new operator key and system signing key.");
  out.note(`Next, ${brokerRestartHint(state)}. Then run cotal keys finish --broker.`);
}

async function finishBroker({ target: getTarget, out }: Invocation<object>): Promise<void> {
  const target = getTarget();
  const { state, server } = target;
  const result = await withConnectAdvice(target, () => runTrust(TrustCommand.FinishBroker, { state, server }));
  warnOfLateDeliveries(out, result);
  const { keys } = TrustResult.parse(result);
  const text = keys === 0 ? "No broker key is waiting to be installed." : "Signed every account with the new key.";
  out.item({ kind: "broker-rotation-finished", keys }, text);
  if (keys > 0) out.note(`Now ${brokerRestartHint(state)}. Until then, the broker still accepts the old keys.`);
}

async function runKeyCommand({ target: getTarget, out }: Invocation<object>, command: TrustCommand) {
  const target = getTarget();
  assertSpaceExists(target);
  const { state, space, server } = target;
  const result = await withConnectAdvice(target, () => runTrust(command, { state, space, server }));
  warnOfLateDeliveries(out, result);
  const { keys, switched } = TrustResult.parse(result);
  return { target, count: keys, switched };
}
