/**
 * Offers to add a rule that the user's note states to the repository's instruction file. The coder writes the line as
 * part of the change, so it lands only with a diff that the user approves.
 */
import { asStepError } from "../lib/errors.ts";
import type { Workplace } from "./job.ts";
import { addRuleText, findRulePrompt } from "./prompts.ts";
import { answerOf } from "./questions.ts";

const MAX_RULE_LENGTH = 300;
/** The round that the note asked for must not wait long for an offer. */
const OFFER_TIMEOUT = "5m";
/** One line without control or invisible characters, so that the offer shows all of it. */
const PLAIN_LINE = /^[^\p{C}\p{Zl}\p{Zp}]+$/u;

/** Returns what to tell the coder and the reviewer if the user accepts the offer, and otherwise empty text. */
export async function offerLastingRule({ coder }: Workplace, note: string): Promise<string> {
  const rule = await findRule(coder, note);
  if (rule === "") return "";
  if (rule.length > MAX_RULE_LENGTH || !PLAIN_LINE.test(rule)) {
    log(`No rule is offered, because the coder's is not one plain line of at most ${MAX_RULE_LENGTH} characters.`);
    return "";
  }
  const offer = `Add this rule to the project's instructions for agents, as part of this change?\n+ ${rule}`;
  const decision = await checkpoint("rule", offer, { timeout: OFFER_TIMEOUT, onExpiry: "proceed" });
  if (decision.status === "expired") log("The rule is not added, because nobody answered.");
  const { approved, note: remark } = answerOf(decision);
  if (approved) return addRuleText(rule, remark);
  return remark === null ? "" : `The user declined to add a rule to the project's instructions, and writes: ${remark}`;
}

async function findRule(coder: Cotal.Agent, note: string): Promise<string> {
  try {
    const prompt = findRulePrompt(note);
    const { lastingRule } = await ask(coder, { name: "find-rule", prompt, schema: { lastingRule: "string" } });
    return lastingRule.trim();
  } catch (error) {
    log(`The coder did not say whether your note states a lasting rule: ${asStepError(error).message}`);
    return "";
  }
}
