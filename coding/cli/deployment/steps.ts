/** The steps of `deploy/setup`, which prepares a server for a team's coding tasks. */
import type { Output } from "../../../cli/core/output/output.ts";
import type { Checkout } from "../../../cli/deployment/checkout.ts";
import { configure } from "./configure.ts";
import { connect } from "./connect.ts";
import { terminalQuestions } from "./questions.ts";

export const SETUP_STEPS = new Map<string, (checkout: Checkout, args: readonly string[], out: Output) => Promise<void>>(
  [
    ["configure", (checkout, args, out) => configure({ checkout, out, questions: terminalQuestions() }, args)],
    ["connect", (checkout, _args, out) => connect(checkout, out)],
  ],
);
