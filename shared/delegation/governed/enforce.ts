/**
 * Wraps the handlers of guarded and priced commands in their checks (§13.6, §13.7, §13.10).
 *
 * First the traits' signatures are checked, then the guard is asked. The signatures are then checked again, because a
 * guard can hold a request for days. Payment comes last, so that a denied request is not charged.
 */
import { setMaxListeners } from "node:events";
import { refusedBeforeHandler } from "../../actions/contract/goal.ts";
import { retryTransient } from "../../endpoints/client/transient.ts";
import { traitsOf } from "../client/traits.ts";
import { ErrorCode, Outcome, notExecuted, withOutcome } from "../../core/contract/errors.ts";
import type { CompiledCommand, Contract } from "../../endpoints/contract/schema/contract.ts";
import { contractInvalid } from "../../endpoints/contract/schema/limits.ts";
import { GovernedTrait, declaredTraits } from "../../endpoints/contract/schema/traits.ts";
import { GuardTerms } from "../contract/guards.ts";
import { enforcingHandlers } from "../../endpoints/server/command-table.ts";
import { hidingExceptions } from "../../endpoints/server/exceptions.ts";
import type { CallContext, Handler, HandlerTable } from "../../endpoints/server/handlers.ts";
import { type GovernedHost, type ReceiptOptions, isGoal, requestOf } from "./context.ts";
import { passGuard } from "./guard.ts";
import { checkPayment } from "./receipts.ts";

const valueOf = ({ document }: CompiledCommand, trait: string) =>
  document.traits?.find(({ urn }) => urn === trait)?.value;

/**
 * Throws if a guard or price is declared in a way that cannot be enforced. Call this before registering, because a
 * registered trait can only be changed once the operator allows it with `cotal trait release`.
 */
export function assertEnforceable({ commands }: Contract, { receiptKey }: ReceiptOptions): void {
  for (const [name, command] of commands) {
    const issue = GuardTerms.optional().safeParse(valueOf(command, GovernedTrait.Guarded)).error?.issues[0];
    if (issue !== undefined) {
      throw contractInvalid(`the guard of ${name} is invalid: ${issue.message}`, "declare it with guardedBy");
    }
    if (valueOf(command, GovernedTrait.Priced) === undefined) continue;
    if (command.document.class !== "journal") {
      throw contractInvalid(`${name} has a price, but its requests are not stored`, "declare it with defineAction");
    }
    if (receiptKey === undefined) {
      throw notExecuted(
        ErrorCode.FailedPrecondition,
        `${name} has a price, so it must give receipts`,
        "set receiptKey",
      );
    }
  }
}

export function enforceTraits(host: GovernedHost, { commands }: Contract, handlers: HandlerTable): HandlerTable {
  // Each call that a guard holds listens for the shutdown, so remove Node's limit on listeners.
  setMaxListeners(0, host.stopping);
  return Object.fromEntries(
    Object.entries(handlers).map(([name, handle]) => {
      const command = commands.get(name);
      return [name, command === undefined ? handle : withChecks(host, command, handle)];
    }),
  );
}

function withChecks(host: GovernedHost, command: CompiledCommand, handle: Handler): Handler {
  const traits = declaredTraits(host.endpoint, command);
  if (traits.length === 0) return handle;
  const guard = GuardTerms.optional().parse(valueOf(command, GovernedTrait.Guarded));
  const price = valueOf(command, GovernedTrait.Priced);
  const { check } = traitsOf(host.session);
  const checkSignatures = async ({ signal }: CallContext): Promise<void> => {
    await retryTransient(() => Promise.all(traits.map(check)), signal);
    assertNotAborted(signal);
  };
  const admit = async (args: unknown, call: CallContext): Promise<unknown> => {
    await checkSignatures(call);
    const allowed = guard === undefined ? args : await passGuard(host, guard, command.declaration, args, call);
    if (guard !== undefined) await checkSignatures(call);
    if (price === undefined) return allowed;
    if (!isGoal(call)) throw notExecuted(ErrorCode.Internal, "a priced command was not submitted");
    await checkPayment(host, { ...requestOf(host, command.document.name, call), price }, call);
    assertNotAborted(call.signal);
    return allowed;
  };
  const enforcing: Handler = async (args, call) => {
    const allowed = await admit(args, call).catch((thrown: unknown) => {
      const error = hidingExceptions(host.onTrouble)(thrown, command.document.name, call.requestId);
      throw isGoal(call) ? refusedBeforeHandler(error, call.attempt) : withOutcome(error, Outcome.NotExecuted);
    });
    return handle(allowed as never, call);
  };
  // The command table refuses a governed command whose handler is not in this set.
  enforcingHandlers.add(enforcing);
  return enforcing;
}

function assertNotAborted({ aborted }: AbortSignal): void {
  if (aborted) throw notExecuted(ErrorCode.DeadlineExceeded, "the request ended before the command could start");
}
