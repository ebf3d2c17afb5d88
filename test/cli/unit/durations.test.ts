/** The formats share one parser, but each accepts exactly what it always has. */
import { expect, test } from "vitest";
import { durationOption, lifetimeOption } from "../../../cli/core/json-argument.ts";
import { PersonaFields } from "../../../shared/agents/files/persona.ts";
import { replayWindowMs } from "../../../shared/messaging/contract/channel-config.ts";
import { parseDuration } from "../../../shared/workflows/language/library/duration.ts";

const DAY = 86_400_000;
const NO = Number.NaN;

const persona = (text) => PersonaFields.shape.turnTimeout.parse(text);
const PARSERS = [parseDuration, persona, durationOption("--wait"), lifetimeOption("--ttl"), replayWindowMs];

function read(parse, text) {
  try {
    return parse(text);
  } catch {
    return NO;
  }
}

test.each([
  // text, then: workflow, persona, wait option, lifetime option, replay window
  ["2m", 120_000, 120_000, 120_000, 120_000, 120_000],
  ["500ms", 500, 500, 500, NO, NO],
  ["0s", 0, NO, NO, NO, 0],
  ["1h", 3_600_000, 3_600_000, NO, 3_600_000, 3_600_000],
  ["5 s", NO, 5000, NO, NO, NO],
  ["1.0005s", 1001, NO, NO, 1001, NO],
  ["24d", 24 * DAY, 24 * DAY, NO, 24 * DAY, 24 * DAY],
  ["25d", 25 * DAY, NO, NO, 25 * DAY, 25 * DAY],
  ["36501d", NO, NO, NO, NO, 36_500 * DAY],
  ["1000000000ms", 1e9, NO, NO, 1e9, NO],
  ...["", "5", "-1s", "1S", "1w", " 1s", "1s\n", "1m30s"].map((text) => [text, NO, NO, NO, NO, NO]),
])("%j", (text, ...expected) => {
  expect(PARSERS.map((parse) => read(parse, text))).toEqual(expected);
});

test("a persona file explains an invalid duration", () => {
  expect(() => persona("25d")).toThrow("expected a duration such as 90s, 10m or 2h, of at most 24d");
});
