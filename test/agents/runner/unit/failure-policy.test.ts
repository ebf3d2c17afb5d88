/** What follows a turn, for each way in which it can end. */
import { expect, test } from "vitest";
import { endingOf, nextStep, streakAfter } from "../../../../services/manager/runner/turns/failure-policy.ts";

const DONE = { ended: "normally", text: "Done" };
const STOPPED = { ended: "normally", text: "Half", stoppedEarly: "it was cancelled", isNewConversation: true };
const ERROR = { ended: "with-error", message: "broken" };
const OUTAGE = { ...ERROR, outage: "overloaded" };
const UNCERTAIN = { ...OUTAGE, isUncertain: true };
const THIRD = { result: ERROR, failures: 3 };
const THREE_TIMES = "its turn failed 3 times (broken)";

const complete = (end) => ({ action: "complete", end });
const retry = (error, isCounted: boolean) => ({ action: "retry", error, isCounted });
const fail = (why: string, mayBeAgentsFault?: boolean) => ({
  action: "give-up",
  status: "failed",
  why,
  mayBeAgentsFault,
});
const CANCEL = { action: "give-up", status: "cancelled", why: "its turn was interrupted" };
const TIMEOUT = { ended: "with-error", message: "the turn took longer than turnTimeout" };
const STALL = { ended: "with-error", message: "it was interrupted after 10m of silence, its stallTimeout" };
const PAUSE = { action: "pause", error: { ...ERROR, outage: "failed" } };

test.each([
  ["an answer", { result: DONE }, complete(DONE)],
  ["an early stop", { result: STOPPED }, complete(STOPPED)],
  ["an interruption, although the agent has answered", { result: DONE, cancellation: "interrupted" }, CANCEL],
  ["an interruption during an outage", { result: OUTAGE, cancellation: "interrupted" }, CANCEL],
  ["a suspension that cuts the turn short", { result: STOPPED, cancellation: "suspended" }, { action: "suspend" }],
  ["a suspension and an error", { result: ERROR, cancellation: "suspended" }, { action: "suspend" }],
  ["a suspension after the answer", { result: DONE, cancellation: "suspended" }, complete(DONE)],
  [
    "a suspension after an outcome",
    { result: STOPPED, cancellation: "suspended", hasOutcome: true },
    complete(STOPPED),
  ],
  ["a timeout, although the agent has answered", { result: DONE, cancellation: "timed-out" }, retry(TIMEOUT, true)],
  ["a timeout and an outage", { result: OUTAGE, cancellation: "timed-out" }, retry(TIMEOUT, true)],
  ["a stall", { result: STOPPED, cancellation: "stalled" }, retry(STALL, true)],
  [
    "a released turn",
    { result: STOPPED, isReleased: true },
    complete({ ended: "normally", text: "", isNewConversation: true }),
  ],
  ["a released turn's error", { result: ERROR, isReleased: true }, complete({ ended: "normally", text: "" })],
  ["a released turn that has answered", { result: DONE, isReleased: true }, complete(DONE)],
  ["a second error", { result: ERROR, failures: 2 }, retry(ERROR, true)],
  ["an error of a turn with several inputs", { result: ERROR, failures: 0 }, retry(ERROR, true)],
  ["an outage in the third turn", { result: OUTAGE, failures: 3 }, retry(OUTAGE, false)],
  ["an uncertain outage", { result: UNCERTAIN }, retry(UNCERTAIN, false)],
  ["a certain outage of a blamed input", { result: OUTAGE, isBlamed: true }, retry(OUTAGE, false)],
  [
    "a blamed input's tenth temporary error",
    { result: UNCERTAIN, isBlamed: true, postponements: 9 },
    { action: "postpone", error: ERROR },
  ],
  ["a blamed input's eleventh", { result: UNCERTAIN, isBlamed: true, postponements: 10 }, retry(ERROR, true)],
  [
    "a blamed input's permanent error",
    { result: { ...UNCERTAIN, outage: "auth" }, isBlamed: true },
    retry(ERROR, true),
  ],
  ["an error of a driver that never retries", { result: ERROR, isFailureFinal: true }, fail("broken")],
  ["an outage of that driver", { result: OUTAGE, isFailureFinal: true }, retry(OUTAGE, false)],
  ["a third error", THIRD, fail(THREE_TIMES, true)],
  ["a third error after another input was given up", { ...THIRD, isAgentFailing: true }, PAUSE],
  ["the same for a request", { ...THIRD, isAgentFailing: true, isRecorded: true }, { ...PAUSE, why: THREE_TIMES }],
  [
    "the same after another turn's success",
    { ...THIRD, isAgentFailing: true, hasOtherSucceeded: true },
    fail(THREE_TIMES, false),
  ],
  [
    "a third timeout after another input was given up",
    { ...THIRD, isAgentFailing: true, cancellation: "timed-out" },
    fail(`its turn failed 3 times (${TIMEOUT.message})`, false),
  ],
])("the step after %s", (_what, given, step) => {
  const facts = { failures: 1, postponements: 0, stallLimit: "10m", ...given };
  expect(nextStep(endingOf(facts), facts)).toEqual(step);
});

const SUSPECT = { key: "a", count: 1, suspectTurns: 1 };

test.each([
  [
    "a first error",
    undefined,
    "a",
    ERROR,
    { count: 1, suspectTurns: undefined, code: "retrying", reason: "retrying: broken" },
  ],
  [
    "an outage",
    SUSPECT,
    "a",
    OUTAGE,
    { count: 2, suspectTurns: undefined, reason: "provider error (overloaded): broken" },
  ],
  ["a failing agent", undefined, "a", PAUSE.error, { code: "failed", reason: "every turn fails: broken" }],
  ["an uncertain outage", undefined, "a", UNCERTAIN, { suspectTurns: 1, code: "overloaded" }],
  ["the same input's again", SUSPECT, "a", UNCERTAIN, { count: 2, suspectTurns: 1 }],
  ["another input's", SUSPECT, "b", UNCERTAIN, { key: "b", suspectTurns: 2 }],
])("the failures in a row after %s", (_what, previous, key, error, streak) => {
  expect(streakAfter(previous, key, error)).toMatchObject(streak);
});
