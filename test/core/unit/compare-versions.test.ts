import { expect, test } from "vitest";
import { compareVersions } from "../../../shared/core/broker/compare-versions.ts";

test.each([
  ["2.15.1", "2.15", 1],
  ["2.9.25", "2.14.0", -1],
  ["v2.15.0-RC.1", "2.15", 0],
  ["", "2.12", -1],
])("compares %j with %j", (a, b, order) => {
  expect(compareVersions(a, b)).toBe(order);
});
